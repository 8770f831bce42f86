import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseConfig, type Config, type ConfigWorld } from '../../../src/host/config/index.ts';

const world: ConfigWorld = { hostname: 'test', env: {}, readFile: () => new Uint8Array() };
const stamps = { keys: [{ id: 'a', secret: '0123456789abcdef' }] };
const sip = { listeners: [{ transport: 'udp' }] };
const upstream = { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } };
const away = { name: 'fs-1', sip: '10.0.0.21:5080' };

function parse(file: object): ReturnType<typeof parseConfig> {
  return parseConfig(JSON.stringify({ name: 'lb-1', stamps, sip, ...file }), 'peer.yaml', world);
}

function accepted(file: object): Config {
  const result = parse(file);
  assert.ok(result.ok, JSON.stringify(result));
  return result.config;
}

function refused(file: object): string[] {
  const result = parse(file);
  return result.ok ? [] : result.problems.map(({ message }) => message);
}

describe('instances', () => {
  it('makes servers of the list, complete with defaults', () => {
    const list = [
      { name: 'fs-1', sip: '127.0.0.1:5081', http: '[::1]:8081' },
      {
        name: 'fs-2',
        sip: '127.0.0.1:5082',
        transport: 'tcp',
        jvmRoute: 'route2',
        weight: 0.5,
        priority: 2,
        group: 'v1.2',
        callsMax: 300,
        heir: 'fs-1',
      },
    ];
    assert.deepEqual(
      accepted({ instances: { list } }).instances.list,
      [
        {
          name: 'fs-1',
          sip: { host: '127.0.0.1', port: 5081, transport: 'udp' },
          http: { host: '::1', port: 8081 },
          weight: 1,
          priority: 1,
        },
        {
          ...list[1],
          sip: { host: '127.0.0.1', port: 5082, transport: 'tcp' },
          transport: undefined,
        },
      ].map((server) => JSON.parse(JSON.stringify(server)) as object),
    );
  });

  it('lets this machine alone register by SIP where nothing is said', () => {
    for (const file of [{ application: upstream }, { instances: {} }])
      assert.deepEqual(accepted(file).instances, {
        list: [],
        register: { from: ['127.0.0.0/8', '::1'] },
      });
  });

  it('takes heartbeats by HTTP where it is told to', () => {
    const { register } = accepted({ instances: { register: { listen: {} } } }).instances;
    assert.deepEqual(register.listen, { address: '127.0.0.1', port: 2610 });
  });

  it('makes the application needless, and its listeners welcome', () => {
    const { application } = accepted({ instances: {}, http: { listeners: [{}] } });
    assert.deepEqual(application, { kind: 'none' });
    accepted({ application: upstream, instances: {}, http: { listeners: [{}] } });
    const internal = [...sip.listeners, { transport: 'udp', type: 'internal', port: 5090 }];
    accepted({ instances: {}, sip: { listeners: internal } });
  });

  for (const [name, transport] of [
    ['_sip._udp.apps.example.com', 'udp'],
    ['_sip._tcp.apps.example.com', 'tcp'],
    ['_sip-tcp._tcp.apps.svc.cluster.local.', 'tcp'],
  ] as const) {
    it(`reaches the servers of ${name} by ${transport}`, () => {
      const { dns } = accepted({ instances: { dns: { name, type: 'srv' } } }).instances;
      assert.deepEqual(dns, { name, type: 'srv', transport });
    });
  }

  it('takes what it says of a server for the instance of the peer, too', () => {
    const given = { weight: 2, priority: 2, group: 'v2', callsMax: 5, heir: 'lb-2' };
    const { weight, priority, group, callsMax, heir } = accepted({
      application: upstream,
      ...given,
    });
    assert.deepEqual({ weight, priority, group, callsMax, heir }, given);
    assert.equal(accepted({ application: upstream }).priority, 1);
  });
});

/** What must be refused, and why. */
const faults: readonly (readonly [object, string])[] = [
  [{}, 'application is missing, and no remote servers are configured in instances'],
  [{ application: upstream, heir: 'lb-1' }, 'lb-1 cannot be its own heir (failover target)'],
  [
    { instances: { list: [{ ...away, sip: '127.0.0.1:1', heir: 'fs-1' }] } },
    'fs-1 cannot be its own heir (failover target)',
  ],
  [{ instances: { list: [{ name: 'fs-1' }] } }, 'fs-1 has no address'],
  [
    { instances: { list: [{ name: 'lb-1', sip: '127.0.0.1:1' }] } },
    'lb-1 is the name of this peer',
  ],
  [
    { instances: { list: [away] } },
    'the SIP server at 10.0.0.21 cannot reach the loopback address 127.0.0.1',
  ],
  [
    { instances: { list: [{ ...away, sip: '[::1]:5080' }] } },
    '::1 cannot be reached from 127.0.0.1: one is IPv6 and one is IPv4',
  ],
  [
    { instances: { list: [{ ...away, sip: '127.0.0.1:5060' }] } },
    'the server at 127.0.0.1:5060 would be this peer or its cluster itself',
  ],
  [
    { http: { listeners: [{}] }, instances: { list: [{ name: 'web', http: '127.0.0.1:8080' }] } },
    'the server at 127.0.0.1:8080 would be this peer or its cluster itself',
  ],
  [
    { application: upstream, instances: { list: [{ name: 'fs-1', sip: '127.0.0.1:5080' }] } },
    '127.0.0.1:5080 is already the address of another server',
  ],
  [
    { instances: { list: [1, 2].map((port) => ({ name: 'fs-1', sip: `127.0.0.1:${port}` })) } },
    'two servers have the name fs-1',
  ],
  [
    { instances: { dns: { name: 'apps.example.com', type: 'address' } } },
    'type: address needs a port, because A and AAAA records have none',
  ],
  [
    { instances: { dns: { name: '_sip._udp.example.com', type: 'srv', port: 5080 } } },
    'port is not allowed with type: srv, because SRV records include the port',
  ],
  [
    { instances: { list: [{ name: 'fs-1', sip: '10.0.0.21' }] } },
    'instances.list[0].sip "10.0.0.21" is not host:port',
  ],
  [
    { instances: { list: Array.from({ length: 2_049 }, (_, at) => ({ name: `s${at}` })) } },
    'instances.list has too many entries',
  ],
  [
    { instances: { register: { listen: { port: 7948 } } } },
    'instances.register.listen and admin.listen both use port 7948',
  ],
  [{ instances: {}, priority: 10 }, 'priority must be at most 9'],
  [{ instances: {}, callsMax: 1_000_001 }, 'callsMax must be at most 1000000'],
  [
    { instances: {}, group: 'seventeen-letters' },
    'group "seventeen-letters" is not a valid group name',
  ],
];

describe('instances that contradict', () => {
  for (const [file, message] of faults)
    it(message, () => {
      assert.deepEqual(refused(file), [message]);
    });
});
