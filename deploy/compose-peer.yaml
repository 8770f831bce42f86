# The configuration of every peer in docker-compose.yml, which sets the environment variables.
name: { env: PEER_NAME }
cluster:
  name: compose

gossip:
  listen: { address: { env: PEER_ADDRESS } }
  # A further peer joins through these seeds, and need not be listed.
  seeds: ['peer-1:7946', 'peer-2:7946', 'peer-3:7946']
  # The peers of docker-compose.yml share a generated key. Between hosts, set gossip.keys.
  insecure: true

link:
  listen: { address: { env: PEER_ADDRESS } }
  # Authenticated by that key, but unencrypted, because the Compose network is private. Between hosts, set link.tls.
  insecure: true

stamps:
  keys:
    # Must be the same on all peers, because each verifies the stamps of the others. docker-compose.yml writes the file.
    - id: k1
      secret: { file: /dev/shm/stamp.key }

sip:
  # Clients send ACK and BYE to this address, so it must be the published port.
  # A Docker Desktop host has no route to the addresses of containers.
  publicAddress: { env: SAILRING_PUBLIC_ADDRESS }
  useIpLoadBalancerAddressInViaHeaders: true
  aliases: [sprayer, 172.28.0.10, localhost, 127.0.0.1]
  # With 0.0.0.0, the public address 127.0.0.1:5060 also works inside the container, where `sailring doctor` probes it.
  listeners:
    - { transport: udp, address: 0.0.0.0, port: 5060 }
    - { transport: tcp, address: 0.0.0.0, port: 5060 }

http:
  listeners:
    - { address: 0.0.0.0, port: 8080 }

admin:
  # Docker cannot publish a port on the container's loopback, so a token protects the admin server.
  listen: { address: 0.0.0.0 }
  token: { file: /dev/shm/admin.token }

rules:
  # docker-compose.yml mounts the rule file under this name.
  file: rules.xml

application:
  kind: embedded
  module: demo
  audio: { address: { env: AUDIO_ADDRESS }, ports: { env: AUDIO_PORTS } }

# An idle peer waits this long before it exits. The default of 32 s would delay every `docker compose down`.
drainQuietMs: 4s
# A stopping peer waits this long for its calls. docker-compose.yml sets the variable only while the module is the demo.
drainTimeoutMs: { env: DEMO_DRAIN_TIMEOUT, default: 600s }
