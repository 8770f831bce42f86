# The settings of the prepaid service, for `sailring cluster`, `sailring init` and the tests.
application:
  kind: embedded
  module: main.ts
  envFile: prepaid.env
  store: { file: store.url } # `sailring cluster` and the tests use a store of their own
rules: { file: rules.xml }
trunks:
  - name: carrier
    gateways: [127.0.0.1:5091] # the stand-in of docs/guides/prepaid.md
