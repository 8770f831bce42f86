# Three peers with the demo application, behind Sailring's sprayer (layer-4 load balancer). See docs/deploy/compose.md.
#
#   docker compose up --build                     the cluster: SIP on 5060 (UDP, TCP), HTTP on 8080
#   docker compose --profile sipp run --rm sipp   200 calls at 50 a second through the sprayer
#
# The addresses are fixed, because the sprayer and the peers' configuration files name them.

x-sailring: &sailring
  image: sailring
  # The service `sprayer` builds this image. It must never come from a registry.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  restart: unless-stopped

x-peer: &peer
  <<: *sailring
  environment:
    # Signs Record-Route headers and sticky cookies. Generate your own: openssl rand -hex 32
    SAILRING_STAMP_SECRET: ${SAILRING_STAMP_SECRET:-only-for-trying-it-out-on-one-machine}
    # For clients on other machines, set this to host:5060 of the Docker host.
    SAILRING_PUBLIC_ADDRESS: ${SAILRING_PUBLIC_ADDRESS:-127.0.0.1:5060}
  # Compose stops the sprayer last, so that BYE requests still reach the draining peers.
  depends_on: [sprayer]
  # A peer drains before it stops. Keep this above drainTimeoutMs.
  stop_grace_period: 630s

x-rules: &rules ./dcr-examples:/etc/dcr-examples:ro

services:
  sprayer:
    <<: *sailring
    # Only one service builds the image, because parallel builds of one name fail.
    build: .
    command: [spray, --address, 0.0.0.0, 172.28.0.11, 172.28.0.12, 172.28.0.13]
    # The image's health check queries a peer's admin server, which the sprayer does not have.
    healthcheck: { disable: true }
    ports: ['5060:5060/udp', '5060:5060/tcp', '8080:8080/tcp']
    networks: { cluster: { ipv4_address: 172.28.0.10 } }

  peer-1:
    <<: *peer
    hostname: peer-1
    volumes:
      - ./deploy/peer-1.yaml:/etc/sailring/peer.yaml:ro
      - *rules
    networks: { cluster: { ipv4_address: 172.28.0.11 } }
  peer-2:
    <<: *peer
    hostname: peer-2
    volumes:
      - ./deploy/peer-2.yaml:/etc/sailring/peer.yaml:ro
      - *rules
    networks: { cluster: { ipv4_address: 172.28.0.12 } }
  peer-3:
    <<: *peer
    hostname: peer-3
    volumes:
      - ./deploy/peer-3.yaml:/etc/sailring/peer.yaml:ro
      - *rules
    networks: { cluster: { ipv4_address: 172.28.0.13 } }

  sipp:
    profiles: [sipp]
    build: { context: deploy, dockerfile: sipp.Dockerfile }
    command: ['-sn', 'uac', '-r', '50', '-m', '200', '-nostdin', '172.28.0.10:5060']
    networks: [cluster]
    # It does not depend on the peers, because `run` would restart a peer that you have stopped.
    depends_on: [sprayer]

networks:
  cluster:
    ipam:
      config:
        - subnet: 172.28.0.0/24
