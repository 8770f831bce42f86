name: peer-1 # this machine
dataDir: /var/lib/sailring
gossip:
  listen: { address: 192.0.2.11 } # this machine
  seeds: ['192.0.2.11:7946', '192.0.2.12:7946', '192.0.2.13:7946']
  keys: [{ file: gossip.key }]
link:
  listen: { address: 192.0.2.11 } # this machine
  insecure: true # for a private network; otherwise set link.tls
stamps:
  keys: [{ id: k1, secret: { file: stamp.key } }]
sip:
  publicAddress: sip.example.com:5060
  aliases: [192.0.2.10]
  floating:
    public: [192.0.2.10]
    internal: 192.0.2.20:5070 # Kamailio's outbound proxy
  listeners:
    - { transport: udp, address: 0.0.0.0 }
    - { transport: tcp, address: 0.0.0.0 }
    - { transport: tls, address: 0.0.0.0, tls: { certificate: cert.pem, key: key.pem } }
    - { transport: wss, address: 0.0.0.0, port: 8443, tls: { certificate: cert.pem, key: key.pem } }
  internal: { address: 0.0.0.0, advertise: '192.0.2.11:5070' } # this machine
trunks:
  - name: acme
    sources: [198.51.100.0/24]
    gateways: ['198.51.100.1:5060']
rules: { file: rules.xml }
application:
  kind: upstream
  sip: { host: 192.0.2.11, port: 5062 } # this machine
