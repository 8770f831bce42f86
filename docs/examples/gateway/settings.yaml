# The settings of a public gateway, for "sailring init --settings settings.yaml --rules rules.xml". The table of route.ts is:
#   CREATE TABLE sources (network cidr PRIMARY KEY, servers text NOT NULL);
rules: { script: route.ts, file: rules.xml }
sip:
  listeners:
    - { name: main, transport: udp, port: 5060 }
    - { name: nat, transport: udp, port: 5080 }
  sourceHeader: X-Src-Ip
  algorithm: least-calls
  failover: { responseMs: 5s, statuses: [500, 502, 503, 504] }
instances:
  list:
    - { name: sw-1, pool: eu-main, sip: '192.0.2.21:5060' }
    - { name: sw-2, pool: eu-main, sip: '192.0.2.22:5060' }
    - { name: sw-1-nat, pool: eu-nat, sip: '192.0.2.21:5080' }
    - { name: sw-2-nat, pool: eu-nat, sip: '192.0.2.22:5080' }
log: { calls: stdout }
