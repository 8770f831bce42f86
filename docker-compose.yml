# Three peers with the demo application, behind Sailring's sprayer (layer-4 load balancer). See docs/deploy/compose.md.
#
#   docker compose up --build                             the cluster: SIP on 5060 (UDP, TCP), HTTP on 8080
#   docker compose exec peer-1 cat /dev/shm/admin.token   the password of the dashboard, http://127.0.0.1:7948
#   docker compose --profile sipp run --rm sipp           200 calls at 10 a second through the sprayer
#
# To add a fourth peer, uncomment peer-4 below. The addresses are fixed, because the sprayer's command lists them.

x-sailring: &sailring
  image: sailring
  # The service `sprayer` builds this image. It must never come from a registry.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  restart: unless-stopped

# The secret signs Record-Route headers and sticky cookies. If it is not set, the first start generates one.
x-environment: &environment
  SAILRING_STAMP_SECRET: '${SAILRING_STAMP_SECRET:-}'
  # For clients on other machines, set this to host:5060 of the Docker host.
  SAILRING_PUBLIC_ADDRESS: ${SAILRING_PUBLIC_ADDRESS:-127.0.0.1:5060}
  # The database that deploy/compose-store.yml adds for your own module. The Compose network is private, so it needs no TLS.
  STORE_URL: postgres://sailring:${SAILRING_STORE_PASSWORD:-}@postgres/sailring?sslmode=disable

x-peer: &peer
  <<: *sailring
  # Each start generates a new admin token. A web page could use a well-known default token through DNS rebinding.
  # All peers share two keys in the volume: that of the stamps, and one that keeps the host's other accounts from joining.
  # The peers start together, so `ln` lets only the first one store its key.
  # Only the demo gets a short drain, so that a forgotten test call does not delay `docker compose down`.
  entrypoint:
    - sh
    - -c
    - |
      if grep -qx ' *module: demo[[:space:]]*' /etc/sailring/peer.yaml; then export DEMO_DRAIN_TIMEOUT=20s; fi
      set -e
      generated() {
        if [ ! -s "$$1" ]; then
          draft=$$(mktemp "$$1.XXXXXX")
          head -c 32 /dev/urandom | base64 >"$$draft"
          sync "$$draft"
          ln "$$draft" "$$1" 2>/dev/null || true
          rm "$$draft"
        fi
        cat "$$1"
      }
      SAILRING_MEMBER_SECRET=$$(generated "$$XDG_STATE_HOME/member.key")
      export SAILRING_MEMBER_SECRET
      [ -n "$$SAILRING_STAMP_SECRET" ] || SAILRING_STAMP_SECRET=$$(generated "$$XDG_STATE_HOME/stamp.key")
      printf %s "$$SAILRING_STAMP_SECRET" >/dev/shm/stamp.key
      export XDG_STATE_HOME="$$XDG_STATE_HOME/$$PEER_NAME"
      head -c 24 /dev/urandom | base64 >/dev/shm/admin.token && exec sailring start -c /etc/sailring/peer.yaml
  volumes:
    # This volume has the generated keys, and a folder for each peer's runtime overrides.
    - data:/data
    - ./deploy/compose-peer.yaml:/etc/sailring/peer.yaml:ro
    # To use your own XML rule file, set SAILRING_RULES to a path that begins with ./ or /.
    - ${SAILRING_RULES:-./dcr-examples/conference.xml}:/etc/sailring/rules.xml:ro
    # To run your own module, put it into ./app, uncomment the next line, and name it in compose-peer.yaml.
    # - ./app:/etc/sailring/app:ro
  # Compose stops the sprayer last, so that BYE requests still reach the draining peers.
  depends_on: [sprayer]
  # A peer drains before it stops. Keep this above drainTimeoutMs.
  stop_grace_period: 630s

services:
  sprayer:
    <<: *sailring
    # Only one service builds the image, because parallel builds of one name fail.
    build: .
    # The sprayer skips an address without a running peer, so peer-4 can join without a restart of the sprayer.
    command: [spray, --address, 0.0.0.0, 172.28.0.11, 172.28.0.12, 172.28.0.13, 172.28.0.14]
    # The image's health check queries a peer's admin server, which the sprayer does not have.
    healthcheck: { disable: true }
    ports: ['5060:5060/udp', '5060:5060/tcp', '8080:8080/tcp']
    networks: { cluster: { ipv4_address: 172.28.0.10 } }

  # Audio bypasses the sprayer, so each peer publishes its own AUDIO_PORTS, with two ports for each call.
  # The ranges are small, because Docker starts a process for each port. Set SAILRING_AUDIO_ADDRESS to the host's address.
  peer-1:
    <<: *peer
    environment:
      <<: *environment
      PEER_NAME: peer-1
      PEER_ADDRESS: 172.28.0.11
      AUDIO_ADDRESS: ${SAILRING_AUDIO_ADDRESS:-172.28.0.11}
      AUDIO_PORTS: 22000-22039
    networks: { cluster: { ipv4_address: 172.28.0.11 } }
    # The dashboard is published on the host's loopback only.
    ports: ['127.0.0.1:7948:7948', '22000-22039:22000-22039/udp']
  peer-2:
    <<: *peer
    environment:
      <<: *environment
      PEER_NAME: peer-2
      PEER_ADDRESS: 172.28.0.12
      AUDIO_ADDRESS: ${SAILRING_AUDIO_ADDRESS:-172.28.0.12}
      AUDIO_PORTS: 22040-22079
    networks: { cluster: { ipv4_address: 172.28.0.12 } }
    ports: ['22040-22079:22040-22079/udp']
  peer-3:
    <<: *peer
    environment:
      <<: *environment
      PEER_NAME: peer-3
      PEER_ADDRESS: 172.28.0.13
      AUDIO_ADDRESS: ${SAILRING_AUDIO_ADDRESS:-172.28.0.13}
      AUDIO_PORTS: 22080-22119
    networks: { cluster: { ipv4_address: 172.28.0.13 } }
    ports: ['22080-22119:22080-22119/udp']
  # peer-4:
  #   <<: *peer
  #   environment:
  #     <<: *environment
  #     PEER_NAME: peer-4
  #     PEER_ADDRESS: 172.28.0.14
  #     AUDIO_ADDRESS: ${SAILRING_AUDIO_ADDRESS:-172.28.0.14}
  #     AUDIO_PORTS: 22120-22159
  #   networks: { cluster: { ipv4_address: 172.28.0.14 } }
  #   ports: ['22120-22159:22120-22159/udp']

  sipp:
    profiles: [sipp]
    build: { context: deploy, dockerfile: sipp.Dockerfile }
    command: ['-sn', 'uac', '-r', '10', '-m', '200', '-nd', '-nostdin', '172.28.0.10:5060']
    networks: [cluster]
    # It does not depend on the peers, because `run` would restart a peer that you have stopped.
    depends_on: [sprayer]

volumes:
  data:

networks:
  cluster:
    ipam:
      config:
        - subnet: 172.28.0.0/24
