name: lb-1 # this machine
dataDir: /var/lib/sailring
gossip:
  listen: { address: 192.0.2.11 } # this machine
  seeds: ['192.0.2.11:7946', '192.0.2.12:7946']
  keys: [{ file: gossip.key }]
link:
  listen: { address: 192.0.2.11 } # this machine
  insecure: true # for a private network; otherwise set link.tls
stamps:
  keys: [{ id: k1, secret: { file: stamp.key } }]
sip:
  publicAddress: sip.example.com:5060
  floating: { internal: '192.0.2.20:5070' }
  sourceHeader: X-Real-IP # marks each request from outside, and gives its source address
  lostCalls: recover # offers the calls of a dead Asterisk to another one
  listeners:
    - { transport: udp, address: 0.0.0.0 }
    - { transport: tcp, address: 0.0.0.0 }
    # Phones that register over TLS are called with SRTP, and those over WSS with WebRTC.
    - transport: tls
      address: 0.0.0.0
      tls: { certificate: cert.pem, key: key.pem }
      media: srtp
    - { transport: wss, address: 0.0.0.0, tls: { certificate: cert.pem, key: key.pem } }
  internal: { address: 0.0.0.0, advertise: '192.0.2.11:5070' } # this machine
media:
  engines:
    - { name: rtp-1, address: '192.0.2.41:2223' }
    - { name: rtp-2, address: '192.0.2.42:2223' }
  interfaces: { outside: public, inside: private }
trunks:
  - name: acme
    sources: [198.51.100.0/24]
    gateways: ['198.51.100.1:5060']
    credentials: { user: account, password: secret-of-account } # for the peers' own BYEs and re-INVITEs
rules: { file: rules.xml }
health:
  probeUp: true # Asterisk announces `core stop gracefully` in its response to OPTIONS
  probeCalls: true # lostCalls asks Asterisk which calls it still has; needs res_pjsip_dlg_options
instances:
  list:
    - { name: pbx-1, sip: '192.0.2.21:5060' }
    - { name: pbx-2, sip: '192.0.2.22:5060' }
