# The settings for "sailring init --settings", which are the same on all hosts.
# init adds the names, addresses, listeners and keys from its options.

sip:
  sourceHeader: X-Real-IP # marks each request from outside, and gives its source address
  lostCalls: recover # offers the calls of a dead Asterisk to another one
trunks:
  - name: acme
    sources: [198.51.100.0/24]
    gateways: ['198.51.100.1:5060']
    credentials: { user: account, password: secret-of-account } # for the peers' own BYEs and re-INVITEs
rules: { file: rules.xml }
health:
  probeUp: true # Asterisk announces `core stop gracefully` in its response to OPTIONS
  probeCalls: true # lostCalls asks Asterisk which calls it still has; needs res_pjsip_dlg_options
