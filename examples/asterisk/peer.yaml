# The settings for "sailring init --settings", which are the same on all hosts.
# init adds the names, addresses, listeners and keys from its options.

sip:
  sourceHeader: X-Real-IP # marks each request from outside, and gives its source address
  lostCalls: recover # offers the calls of a dead Asterisk to another one
  resubscribeEvents: [dialog, presence] # busy lamps follow a user to another Asterisk
  failover: { failFast: true } # new calls and REGISTERs leave a silent Asterisk within seconds
  protection:
    ban: { failures: 10, withinMs: 10m, forMs: 1h } # stops password guessing, in place of fail2ban
trunks:
  - name: acme
    sources: [198.51.100.0/24]
    gateways: ['198.51.100.1:5060']
    credentials: { user: account, password: secret-of-account } # for the peers' own BYEs and re-INVITEs
rules: { file: rules.xml }
health:
  pauseMs: 15s # calls wait this long for a silent Asterisk or its peer
  probeUp: true # Asterisk announces `core stop gracefully` in its response to OPTIONS
  probeCalls: true # asks Asterisk about calls whose BYE may be lost; needs res_pjsip_dlg_options
