import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { translate } from '../../src/cli/import/translation.ts';
import { parseConfig, type Config } from '../../src/host/config/index.ts';

interface Imported {
  readonly config: Config;
  readonly yaml: string;
  readonly report: string;
}

function imported(text: string): Imported {
  const result = translate(text, '');
  assert.ok(result.ok, JSON.stringify(result));
  const yaml = result.file.lines.map((line) => `${line.text}\n`).join('');
  const parsed = parseConfig(yaml, 'peer.yaml', {
    hostname: 'peer',
    env: {},
    readFile: () => Buffer.from('0123456789abcdef0123456789abcdef'),
  });
  assert.ok(parsed.ok, JSON.stringify(parsed));
  const report = result.report.map((remark) => remark.text).join('\n');
  assert.doesNotMatch(report, /unknown/);
  return { config: parsed.config, yaml, report };
}

function xml(content: string, host = '10.0.0.11'): string {
  return `<load-balancer-properties><common><host>${host}</host></common>${content}</load-balancer-properties>`;
}

function heartbeat(kind: string, content: string): string {
  return `<heartbeat configclass="org.example.HeartbeatConfig${kind}"><heartbeatConfig>${content}</heartbeatConfig></heartbeat>`;
}

function listeners({ config }: Imported): string[] {
  return config.sip.listeners.map(({ transport, port }) => `${transport} ${port}`);
}

describe('importing the heartbeat settings', () => {
  for (const [name, text, port] of [
    ['heartbeatPort', xml(heartbeat('Http', '<heartbeatPort>2640</heartbeatPort>')), 2640],
    ['heartbeatPorts', xml('<heartbeatPorts>2641</heartbeatPorts>'), 2641],
    ['heartbeatPort in a properties file', 'host=10.0.0.11\nheartbeatPort=2642', 2642],
    ['HTTP heartbeats without a port', xml(heartbeat('Http', '')), 2610],
    ['an empty heartbeat element', xml('<heartbeat type=""/>'), 2610],
    ['XML without a heartbeat element', xml(''), 2610],
  ] as const)
    it(`listens for HTTP heartbeats: ${name}`, () => {
      assert.deepEqual(imported(text).config.instances.register.listen, {
        address: '10.0.0.11',
        port,
      });
    });

  it('listens at host when the SIP listeners have addresses of their own', () => {
    const legs =
      '<sip><external><host>127.0.0.1</host></external><internal><host>127.0.0.1</host></internal></sip>';
    const { config, yaml } = imported(xml(legs));
    assert.equal(config.instances.register.listen?.address, '10.0.0.11');
    assert.match(yaml, /from: .*10\.0\.0\.0\/24/);
  });

  for (const [name, text] of [
    ['RMI in XML', xml(heartbeat('Rmi', '<rmiRegistryPort>2000</rmiRegistryPort>'))],
    ['RMI in a properties file', 'host=10.0.0.11\nrmiRegistryPort=2000'],
    ['RMI in heartbeatPorts', xml('<heartbeatPorts>2000,2001</heartbeatPorts>')],
    ['Kubernetes', xml(heartbeat('Kube', '<pullPeriod>5000</pullPeriod><nodeName>as</nodeName>'))],
  ] as const)
    it(`warns that servers cannot register by ${name}`, () => {
      const { config, report } = imported(text);
      assert.equal(config.instances.register.listen, undefined);
      assert.match(report, /warning: /);
    });
});

describe('importing the SIP ports', () => {
  const common = 'host=127.0.0.1\nexternalPort=5060\ninternalPort=5065\n';

  it('writes a TLS listener for externalSecurePort and warns that it needs a certificate', () => {
    const { yaml, report } = imported(`${common}externalSecurePort=5071`);
    assert.match(yaml, /# - \{ transport: tls, address: 127\.0\.0\.1, port: 5071, tls: /);
    assert.match(report, /externalSecurePort: warning: .*PEM/);
  });

  it('warns that internalSecurePort has no listener', () => {
    assert.match(
      imported(`${common}internalSecurePort=5066`).report,
      /internalSecurePort: warning: /,
    );
  });

  it('uses WS and WSS instead of TCP and TLS if isTransportWs is set', () => {
    const result = imported(`${common}externalSecurePort=5071\nisTransportWs = true`);
    assert.deepEqual(listeners(result), ['udp 5060', 'ws 5060']);
    assert.match(result.yaml, /# - \{ transport: wss, .* port: 5071/);
    assert.doesNotMatch(result.yaml, /transport: tls/);
    assert.deepEqual(listeners(imported(`${common}isTransportWs=false`)), ['udp 5060', 'tcp 5060']);
  });

  it('keeps the default TCP port of an XML file that sets only the UDP port', () => {
    const result = imported(xml('<sip><external><udpPort>5070</udpPort></external></sip>'));
    assert.deepEqual(listeners(result), ['udp 5070', 'tcp 5060']);
  });

  for (const key of [
    'externalSecureIpLoadBalancerPort',
    'externalSecureLoadBalancerPort',
    'externalIpLoadBalancerTlsPort',
  ])
    it(`advertises ${key} on the TLS listener`, () => {
      const { yaml } = imported(
        `${common}externalSecurePort=5071\nexternalIpLoadBalancerAddress=192.0.2.1\n${key}=443`,
      );
      assert.match(yaml, /port: 5071, advertise: '192\.0\.2\.1:443', tls: /);
    });

  it('keeps every address and the TCP port of the internal IP load balancer', () => {
    const { yaml } = imported(
      `${common}internalIpLoadBalancerAddress=192.0.2.1,192.0.2.2\ninternalIpLoadBalancerTcpPort=111`,
    );
    assert.match(yaml, /advertise: '192\.0\.2\.1:111'/);
    assert.match(yaml, /aliases: \[192\.0\.2\.2\]/);
  });

  it('warns about every port that it cannot write', () => {
    const balancers =
      'externalIpLoadBalancerAddress=192.0.2.1\ninternalIpLoadBalancerAddress=192.0.2.2\n';
    const kinds = ['', 'Ipv6', 'IpLoadBalancer', 'Ipv6LoadBalancer'];
    const keys = ['external', 'internal'].flatMap((leg) =>
      kinds.flatMap((kind) =>
        ['Udp', 'Tcp', 'Tls', 'Ws', 'Wss'].map((transport) => `${leg}${kind}${transport}Port`),
      ),
    );
    for (const key of keys) {
      const { yaml, report } = imported(`${common}${balancers}${key}=6001`);
      const isWritten = /^[^#\n]*\b6001\b/m.test(yaml);
      assert.equal(report.includes(`${key}: warning: `), !isWritten, key);
    }
  });
});

describe('importing other documented keys', () => {
  it('drops the scanners of the congestion valve', () => {
    const { config } = imported(
      'blockedValues=sipcli\norg.mobicents.ext.javax.sip.congestion.SIP_SCANNERS=sipvicious,sipcli',
    );
    assert.deepEqual(config.sip.protection.droppedUserAgents, ['sipcli', 'sipvicious']);
  });

  it('takes external-ip as the public address', () => {
    assert.match(imported('external-ip=192.0.2.1').yaml, /publicAddress: '192\.0\.2\.1:5060'/);
  });

  for (const key of [
    'publicIpv6',
    'javax.net.debug',
    'isRemoteServerSsl',
    'nodeExpiration',
    'internalSecureIpLoadBalancerPort',
  ])
    it(`reports ${key}`, () => {
      assert.ok(imported(`${key}=1`).report.startsWith(`${key}: `));
    });
});
