"""A client of a plain mesh on ZeroMQ itself. It sends a text to all nodes, and calls "square".

    pip install pyzmq msgpack
    python3 client.py 127.0.0.1:7002 [NETWORK]

A node must listen at that address, and a member of its mesh must handle "square". Numbers such as B22 are
clauses of docs/reference/protocol.md. This client neither sends nor answers heartbeats, so after a pause of
20 s or more, call say_hello() again. One that must survive restarts and lost connections needs the other
steps of "A simple client" there.
"""

import os
import struct
import sys
import time

import msgpack
import zmq

FRAME_HEADER = b'z\x01'  # the letter z, and the format of the frame
PROTOCOL_VERSION = 1
ROLE_CLIENT = 1
NO_CAPABILITIES = 0
MAX_BODY_BYTES = 1024 * 1024
SECOND_FRAME_BYTES = 8192  # a body of this size or more has a frame of its own
BODY_MSGPACK = 1
FIRST_ATTEMPT = 1
NOT_A_BROADCAST = 0

# The kinds of messages. Each envelope begins with one of them.
HELLO, WELCOME, REFUSE, SAY_HELLO = 0x01, 0x02, 0x03, 0x04
REQUEST, REPLY, REJECT = 0x10, 0x11, 0x12

DEADLINE_MS = 5000  # the time that the mesh gets for a request
TIMEOUT_MS = DEADLINE_MS + 1000  # a little longer, so that the node's own error arrives first


class MeshError(Exception):
    """A failure, with a message for the user."""


def number(value):
    """A number has eight bytes, the highest first."""
    return struct.pack('>Q', value)


def sized(data):
    """Strings, bytes and envelopes follow their length, which has two bytes."""
    return struct.pack('>H', len(data)) + data


class Reader:
    """Takes the fields of a frame or an envelope, one after another."""

    def __init__(self, data):
        self.rest = data

    def take(self, size):
        field, self.rest = self.rest[:size], self.rest[size:]
        return field

    def byte(self):
        return self.take(1)[0]

    def number(self):
        return int.from_bytes(self.take(8), 'big')

    def sized(self):
        return self.take(int.from_bytes(self.take(2), 'big'))

    def text(self):
        return self.sized().decode()


class Client:
    def __init__(self, address):
        self.address = address
        self.name = 'python-' + os.urandom(4).hex()  # no other process may have it
        self.incarnation = int(time.time() * 1000)  # higher at each start
        self.sequence = 0
        self.socket = zmq.Context.instance().socket(zmq.DEALER)  # a REQ socket would get no answer
        self.socket.linger = 0
        self.socket.connect(address if '://' in address else 'tcp://' + address)

    def send(self, kind, fields, body=b''):
        """Sends one envelope. A large body follows it as a second frame (B52)."""
        envelope = bytes([kind]) + b''.join(fields)
        if len(body) > MAX_BODY_BYTES:
            raise MeshError(f'The body has {len(body)} bytes, and the limit is {MAX_BODY_BYTES}')
        if len(body) < SECOND_FRAME_BYTES:
            self.socket.send(FRAME_HEADER + sized(envelope + body))
        else:
            self.socket.send_multipart([FRAME_HEADER + sized(envelope), body])

    def envelopes(self):
        """Yields the kind and a Reader for each envelope that arrives, until the timeout."""
        end = time.monotonic() + TIMEOUT_MS / 1000
        while self.socket.poll(max(0, end - time.monotonic()) * 1000):
            first, *body = self.socket.recv_multipart()
            frame = Reader(first[len(FRAME_HEADER):])
            while frame.rest:  # a frame may hold several envelopes
                fields = Reader(frame.sized() + b''.join(body))
                yield fields.byte(), fields

    def say_hello(self, network=''):
        """Opens the session. An empty network accepts any mesh."""
        # HELLO (B22) says who this client is.
        self.send(HELLO, [
            number(PROTOCOL_VERSION),  # the lowest version that it speaks
            number(PROTOCOL_VERSION),  # and the highest
            bytes([ROLE_CLIENT]),
            sized(self.name.encode()),
            number(self.incarnation),
            sized(network.lower().encode()),
            sized(b''),  # the name of the node that it expects: any
            number(NO_CAPABILITIES),
            number(MAX_BODY_BYTES),
        ])
        for kind, fields in self.envelopes():
            # WELCOME (B23) accepts the client.
            if kind == WELCOME:
                return
            # REFUSE (B24) has a reason, and a text for people.
            if kind == REFUSE:
                reason = fields.byte()
                raise MeshError(f'The node refuses this client (reason {reason}): {fields.text()}')
        raise MeshError(f'No answer from {self.address}; check that a node without invitations listens there')

    def request(self, verb, body):
        """Sends a request to the node itself, and returns its reply."""
        self.sequence += 1
        # REQUEST (B40) has a number, by which its answer is recognized.
        self.send(REQUEST, [
            number(self.sequence),
            number(self.sequence),  # the floor: this client waits for no earlier request
            bytes([FIRST_ATTEMPT, NOT_A_BROADCAST]),
            number(DEADLINE_MS),
            sized(verb.encode()),
            sized(b''),  # no headers
            bytes([BODY_MSGPACK]),
        ], msgpack.packb(body))
        for kind, fields in self.envelopes():
            # SAY_HELLO (B30) means that the node no longer knows this client.
            if kind == SAY_HELLO:
                raise MeshError(f'The session has ended, and "{verb}" has no answer; call say_hello() again')
            if kind not in (REPLY, REJECT) or fields.number() != self.sequence:
                continue  # another kind, or the late answer to an earlier request
            # REPLY (B41) has the type of its body, and the body. Any other type is bytes, or nothing.
            if kind == REPLY:
                return msgpack.unpackb(fields.rest) if fields.byte() == BODY_MSGPACK else fields.rest or None
            # REJECT (B42) has a reason, the code of a handler's error, and a text for people.
            reason, _code, text = fields.byte(), fields.text(), fields.text()
            raise MeshError(f'The node rejects "{verb}" (reason {reason}): {text}')
        raise MeshError(f'No answer to "{verb}" within {TIMEOUT_MS} ms; it may have run')

    def message(self, text):
        """Has the node pass a text on to all others, as "zmqnet send" does. True if none is missing."""
        result = self.request('zmqnet.message', text)
        for missing in result['missing']:
            print('Missing: {peer} ({reason}): {text}'.format(**missing), file=sys.stderr)
        if result.get('problem'):  # the node may not know all members yet
            print(result['problem'], file=sys.stderr)
        return result['ok']

    def call(self, verb, body):
        """Has the node call any member that handles the verb (U2), and returns the result."""
        reply = self.request('zmqnet.call', [verb, {}, body])
        if 'error' in reply:  # such as NO_PROVIDER, if no worker runs (U1)
            raise MeshError('{code}: {message} (safe to retry: {safeToRetry})'.format(**reply['error']))
        return reply.get('result')


def main():
    if len(sys.argv) not in (2, 3):
        sys.exit('Usage: python3 client.py HOST:PORT [NETWORK]')
    address, *network = sys.argv[1:]
    try:
        client = Client(address)
        client.say_hello(*network)
        print(client.message('hello from Python'))  # True
        print(client.call('square', 7))  # 49
    except (MeshError, zmq.ZMQError) as error:
        sys.exit(str(error))


if __name__ == '__main__':
    main()
