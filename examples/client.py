# python3 client.py tcp://127.0.0.1:7002, after pip install pyzmq msgpack
import os, struct, sys, time, msgpack, zmq

socket = zmq.Context().socket(zmq.DEALER)
socket.rcvtimeo, socket.linger = 10_000, 0
socket.connect(sys.argv[1])
number = lambda *values: b''.join(struct.pack('>Q', value) for value in values)
sized = lambda data: struct.pack('>H', len(data)) + data

def exchange(envelope, *kinds):  # sends one envelope, and returns the next one of these kinds
    socket.send(b'z\x01' + sized(envelope))
    while True:
        frame, *body = socket.recv_multipart()
        rest = frame[2:]
        while rest:
            end = 2 + int.from_bytes(rest[:2], 'big')
            if rest[2] in kinds: return rest[2:end] + b''.join(body)
            rest = rest[end:]

def request(sequence, verb, body):
    head = b'\x10' + number(sequence, sequence) + b'\x01\x00' + number(9000) + sized(verb) + sized(b'')
    answer = exchange(head + b'\x01' + msgpack.packb(body), 0x11, 0x12)  # REQUEST; REPLY or REJECT
    if answer[0] == 0x12: raise RuntimeError(answer[10:])
    return msgpack.unpackb(answer[10:])

me = sized(b'python-' + os.urandom(4).hex().encode()) + number(int(time.time() * 1000))
hello = b'\x01' + number(1, 1) + b'\x01' + me + sized(b'') + sized(b'') + number(0, 1 << 20)
if exchange(hello, 0x02, 0x03)[0] == 0x03: sys.exit('The node refuses this client')  # WELCOME or REFUSE
print(request(1, b'zmqnet.message', 'hello from Python')['ok'])  # True: all peers have the text
print(request(2, b'zmqnet.call', ['square', {}, 7]))  # {'result': 49}, or {'error': ...}
