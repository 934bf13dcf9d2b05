#!/bin/sh
# Runs the nodes of PEERS_PATH or ./peers.json, sends a text, kills charlie, and sends another one.
set -e
zmqnet cluster --json > events.jsonl &
trap "kill $!; wait" EXIT
zmqnet status --wait 30s
zmqnet send --strict --json -n bravo "to all three"
kill -9 "$(sed -n 's/.*"node":"charlie".*"pid":\([0-9]*\).*/\1/p' events.jsonl)"
zmqnet send --strict --json -n bravo "without charlie" || echo "exit code $?"
