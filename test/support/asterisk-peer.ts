import { withSettings } from '../../src/cli/init/yaml-edits.ts';
import { forHost, shippedFile } from './namespace-site.ts';

/** The keys that `sailring init` generates, for a peer that runs without its certificates. */
const hostKeys = `name: peer-1 # this machine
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
  floating: { public: [192.0.2.10], internal: '192.0.2.20:5070' }
  listeners:
    - { transport: udp, address: 0.0.0.0 }
    - { transport: tcp, address: 0.0.0.0 }
    - { transport: tls, address: 0.0.0.0, tls: { certificate: cert.pem, key: key.pem } }
    - { transport: wss, address: 0.0.0.0, tls: { certificate: cert.pem, key: key.pem } }
  internal: { address: 0.0.0.0, advertise: '192.0.2.11:5070' } # this machine
application:
  kind: upstream
  sip: { host: 192.0.2.11, port: 5062 } # this machine
`;

/** Returns the complete configuration of a host with the settings of `examples/asterisk/`. */
export function asteriskPeerYaml(host: number): string {
  return withSettings(forHost(hostKeys, host), shippedFile('examples/asterisk/peer.yaml'));
}
