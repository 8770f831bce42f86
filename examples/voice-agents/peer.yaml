name: peer-1 # this machine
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
  publicAddress: 192.0.2.10:5060 # the load balancer in front of the peers
  listeners:
    - { transport: udp, address: 192.0.2.11, port: 5060, trunksOnly: true } # this machine
  internal: { address: 192.0.2.11, port: 5070 } # this machine
instances:
  list:
    - { name: agent-1, sip: '192.0.2.21:5060' }
    - { name: agent-2, sip: '192.0.2.22:5060' }
trunks:
  - name: acme
    sources: [198.51.100.0/24]
    gateways: ['198.51.100.1:5060']
    domain: sip.acme.example
    transport: udp
    credentials: { user: account, password: { file: acme.password } }
    register: { contactUser: '+442079460000' } # your number
    numbers: { country: GB, format: national }
    from: { host: sip.acme.example }
outbound:
  - { trunks: [acme] } # all numbers
