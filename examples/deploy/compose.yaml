# Five workers: docker compose up --scale workers=5
# Not tested: this file was written without a Docker daemon.
services:
  workers:
    build: .
    environment: { SEED: 'workers:7001' } # one name for all containers
    deploy: { replicas: 3 }
    read_only: true
    volumes: ['state:/var/lib/zmqnet'] # the state folder, which nodes may share
    cap_drop: [ALL]
    security_opt: ['no-new-privileges:true']
    stop_grace_period: 30s # longer than the drain time of worker.mjs
  # The live page of the mesh: http://localhost:9100
  page:
    build: .
    command: >-
      node node_modules/zmqnet/bin/zmqnet.js serve -n page --network farm
      --bind *:7001 --seed workers:7001 --insecure --http 0.0.0.0:9100
    ports: ['127.0.0.1:9100:9100']
    read_only: true
    volumes: ['state:/var/lib/zmqnet']
volumes:
  state:
