# /etc/sailring/peer.yaml of the host 192.0.2.11. On the other hosts, change the marked lines.
name: peer-1 # this machine
gossip:
  listen: { address: 192.0.2.11 } # this machine
  seeds: ['192.0.2.11:7946', '192.0.2.12:7946', '192.0.2.13:7946']
  keys: [{ file: gossip.key }]
link:
  listen: { address: 192.0.2.11 } # this machine
  insecure: true # in a network of your own; elsewhere link.tls
stamps:
  keys: [{ id: k1, secret: { file: stamp.key } }]
sip:
  publicAddress: 192.0.2.10:5060 # or a name that resolves to this address
  floating:
    public: [192.0.2.10]
    internal: 192.0.2.20:5070 # the outbound proxy of all SIP servers
  listeners: # the wildcard address lets a peer start while another host holds the floating addresses
    - { transport: udp, address: 0.0.0.0 }
    - { transport: tcp, address: 0.0.0.0 }
  internal: { address: 0.0.0.0, advertise: '192.0.2.11:5070' } # this machine
application:
  kind: upstream
  sip: { host: 192.0.2.11, port: 5062 } # this machine
