import { seededRandom } from '../../src/testing/seeded-random.ts';
import { duration } from './call-duration.ts';
import { coveringRows, includes } from './covering.ts';
import { accountInFrom, accountInvariants, noTrunkHost } from './invariants/account.ts';
import { requestHeaders, type Invariant } from './invariants/invariant.ts';
import { accessLog, callRecords, noRecords } from './invariants/logs.ts';
import { mediaInvariants } from './invariants/media.ts';
import { scriptInvariants } from './invariants/script.ts';
import { risingSequences } from './invariants/sip.ts';
import type { Party } from './rig/deployment.ts';
import { dialPrefix, userPrefix } from './rig/numbers.ts';
import {
  advertisedName,
  basePlan,
  carrierDomain,
  forged,
  hostPools,
  type Plan,
  type Premises,
} from './rig/plan.ts';
import type { Rig } from './rig/rig.ts';
import { account } from '../sim/site/account-carrier.ts';
import { platformLogin } from '../sim/site/trunk-login.ts';
import { listenerPorts } from '../sim/site/peer-sockets.ts';
import { mediaKeys } from '../sim/site/simulated-engine.ts';
import { hiddenTopology, opaqueStamps } from './invariants/topology.ts';

/** The effects of one value of an option. */
interface Value {
  /** Sets the configuration keys, rules and parts of the site. It sees what the options above it have set. */
  readonly plan?: (plan: Plan) => void;
  /** Changes how the parties behave, once the site runs. */
  readonly prepare?: (rig: Rig) => void;
  /** The combinations of other options' values with which this value is impossible. */
  readonly excludes?: readonly Readonly<Record<string, string>>[];
  /** What must hold after every scenario, in addition to the invariants of all rows. */
  readonly invariants?: readonly Invariant[];
  /** Another value of the option, with which a scenario must measure the same figures. */
  readonly behavesLike?: string;
}

const set = (parts: Partial<Plan>): Value => ({ plan: (plan) => Object.assign(plan, parts) });

/** The pool comes from a header, because a CANCEL and the requests in a dialog then lack it. */
const namedPool = (otherPool: string, prefixes?: string): Value => ({
  plan: (plan) => {
    const rule = '<header name="X-Tenant" return="request.X-Tenant"><exist/></header>';
    Object.assign(plan, { pool: 'blue', otherPool, prefixes });
    Object.assign(plan.rules, { 'sip-pools': rule, 'http-pools': rule });
    plan.headers.initial['X-Tenant'] = 'blue';
  },
  behavesLike: 'default',
});

const repairing = (lostCalls: Plan['lostCalls']): Value => ({
  plan: (plan) => {
    plan.lostCalls = plan.config.sip['lostCalls'] = lostCalls;
    // The Asterisk example has both. With `hang-up`, the repairs must work without probes.
    if (lostCalls === 'recover') plan.config['health'] = { probeCalls: true };
    if (lostCalls === 'recover' && plan.engineCount > 0)
      plan.config['media'] = { ...mediaKeys(plan.engineCount), recover: true };
  },
  invariants: [risingSequences],
});

const accountKeys = {
  credentials: account,
  register: true,
  numbers: { country: 'GB', format: 'national', prefix: dialPrefix, incomingPrefix: dialPrefix },
  advertise: advertisedName,
  // Without the registration, half of the calls would go to the other gateway.
  balance: 'round-robin',
};

const trunk = {
  plan: (plan) => {
    const { gatewayHosts, transport, headers } = plan;
    plan.trunk = 'acme';
    // The retry budget is meant for sites whose servers pass on a carrier's 503.
    plan.config.sip['failover'] = { budget: true };
    plan.config['trunks'] = [
      {
        name: plan.trunk,
        sources: [gatewayHosts[0], carrierDomain],
        gateways: gatewayHosts.map((host) => `${host}:${listenerPorts[transport]}`),
        transport: transport.toLowerCase(),
        domain: carrierDomain,
        // Every call passes the limits, but only the scenario `trunk-limit` lowers and reaches them.
        limits: { callsMax: 1_000, callsPerSecond: 1_000 },
        incomingHeaders: { set: { 'X-Carrier': 'acme' }, remove: ['X-Billing'] },
        outgoingHeaders: { set: { 'X-Account': '4711' }, remove: ['X-Internal'] },
        ...(plan.hasAccount && accountKeys),
      },
    ];
    Object.assign(headers.outside, { 'X-Carrier': forged, 'X-Billing': forged });
    Object.assign(headers.servers, { 'X-Account': forged, 'X-Internal': 'secret' });
  },
  excludes: [{ transport: 'ws' }],
  invariants: [
    noTrunkHost,
    requestHeaders((from, to) => {
      if (to === 'gateway') return { 'X-Account': '4711', 'X-Internal': undefined };
      return from?.role === 'gateway' ? { 'X-Carrier': 'acme', 'X-Billing': undefined } : {};
    }),
  ],
} satisfies Value;

/** The options and their values. The first value of each is the simplest. */
const table = {
  instances: {
    sidecar: set({ instances: 'sidecar' }),
    remote: set({ instances: 'remote' }),
    embedded: set({ instances: 'embedded' }),
  },
  workers: { 1: set({ workers: 1 }), 2: set({ workers: 2 }) },
  transport: {
    udp: set({ transport: 'UDP' }),
    tcp: set({ transport: 'TCP' }),
    tls: set({ transport: 'TLS' }),
    ws: set({ transport: 'WS' }),
  },
  sprayer: {
    'per-flow': set({ sprayer: 'per-flow' }),
    'per-packet': set({ sprayer: 'per-packet' }),
  },
  pool: {
    default: {},
    named: namedPool('default'),
    /** The default pool has no instance. Requests for a number have no header, and the longest prefix selects their pool. */
    'only-named': namedPool('green', `+44,green\n${userPrefix},blue\n`),
  },
  key: {
    none: {
      plan: ({ config }) => {
        config['http'] = { affinityKeys: ['room'] };
      },
    },
    rule: {
      plan: (plan) => {
        plan.hasKeyRule = true;
        // The search of each body finds nothing, so the second rule decides.
        plan.rules['sip-rules'] =
          '<body><match>group-([0-9]+)</match></body><header name="To" return="request.to.uri.user"><exist/></header>';
        plan.rules['http-rules'] =
          '<request-uri parameter="room" return="parameter.room"><exist/></request-uri>';
      },
    },
  },
  caller: {
    phone: {},
    trunk,
    /** The carrier challenges every request, and takes calls only on the path of the registration. */
    account: {
      ...trunk,
      plan: (plan) => {
        plan.hasAccount = true;
        trunk.plan(plan);
      },
      invariants: [...trunk.invariants, accountInvariants],
    },
  },
  duration,
  attempt: {
    first: {},
    /** The first server that gets a call rejects all calls, and the first gateway rejects all but its probes. */
    rejected: {
      prepare: ({ rejections, journal, deployment }) => {
        let failing: Party | undefined;
        // The first gateway still registers the cluster, so the second one must take calls without a registration.
        if (deployment.carrier) deployment.carrier.needsRegistration = false;
        rejections.push((party, { method }) => {
          if (party === deployment.gateways[0]) return method === 'OPTIONS' ? undefined : 503;
          if (party.role !== 'server' || method !== 'INVITE') return undefined;
          journal.unhealthy.add((failing ??= party));
          return party === failing ? 503 : undefined;
        });
      },
      // A call whose routing key is in use does not fail over after a 503.
      excludes: [{ key: 'rule' }],
    },
    /** The first server that gets a call sends only 100 Trying for all calls, and so does the first gateway of a trunk. */
    stalled: {
      plan: ({ config }) => {
        const failover = { progressMs: 1_000 };
        config.sip['failover'] = { ...(config.sip['failover'] as object), ...failover };
        for (const trunk of (config['trunks'] ?? []) as object[])
          Object.assign(trunk, { failover, balance: 'round-robin' });
      },
      prepare: ({ stalls, deployment, plan }) => {
        let stalled: Party | undefined;
        if (deployment.carrier) deployment.carrier.needsRegistration = false;
        stalls.push((party) =>
          party.role === 'server'
            ? party === (stalled ??= party)
            : party === deployment.gateways[0] && plan.trunk !== undefined,
        );
      },
      // The simulated modules always ring at once. To save time, TCP stands for all connections.
      excludes: [
        { key: 'rule' },
        { instances: 'embedded' },
        { transport: 'tls' },
        { transport: 'ws' },
      ],
    },
    /**
     * Each party loses the first datagram of each Call-ID, so that the retransmission may take another path. The losses
     * end after a few Call-IDs, because a server that is always 500 ms late is rightly treated as overloaded.
     */
    lost: {
      prepare: ({ losses }) => {
        const lost = new Map<Party, string[]>();
        losses.push((party, message) => {
          const [callId, earlier] = [message.first('call-id'), lost.get(party) ?? []];
          if (message.method === 'OPTIONS' || earlier.includes(callId) || earlier.length >= 6)
            return false;
          lost.set(party, [...earlier, callId]);
          return true;
        });
      },
      // These sites have no datagrams.
      excludes: ['tcp', 'tls', 'ws'].map((transport) => ({ instances: 'embedded', transport })),
    },
  },
  outbound: {
    named: {},
    /** The route begins with a trunk whose gateway is dead. Only an account's users are telephone numbers. */
    routed: {
      plan: (plan) => {
        const gateways = [`${plan.gatewayHosts[0]}:9`];
        const spare = {
          name: 'spare',
          gateways,
          probeIntervalMs: 0,
          failover: { responseMs: 500 },
        };
        (plan.config['trunks'] as object[]).push({
          ...spare,
          transport: plan.transport.toLowerCase(),
        });
        plan.config['outbound'] = [{ prefixes: ['+44'], trunks: ['spare', plan.trunk] }];
        plan.config.sip['country'] = 'GB';
        plan.hasRoutes = true;
      },
      excludes: [{ caller: 'phone' }, { caller: 'trunk' }, { transport: 'ws' }],
    },
  },
  from: {
    own: {},
    account: {
      plan: ({ config }) => {
        const from = { user: account.user, host: carrierDomain };
        Object.assign((config['trunks'] as object[])[0]!, { from });
      },
      excludes: [{ caller: 'phone' }, { transport: 'ws' }],
      invariants: [accountInFrom],
    },
  },
  topology: {
    shown: {},
    hidden: {
      plan: ({ config }) => {
        Object.assign((config['trunks'] as object[])[0]!, { hideTopology: true });
      },
      excludes: [{ caller: 'phone' }, { transport: 'ws' }],
      invariants: [hiddenTopology],
    },
  },
  names: {
    chosen: {},
    /** The files have no `name`, so the peers and their instances are named after their hosts. */
    derived: {
      plan: ({ config }) => {
        config['name'] = undefined;
      },
      excludes: [{ instances: 'remote' }],
      invariants: [opaqueStamps],
    },
  },
  knownBy: {
    source: {},
    /** The gateways share their port with phones. An account has numbers in From, so only its Contact names the trunk. */
    password: {
      plan: (plan) => {
        plan.login = platformLogin;
        Object.assign((plan.config['trunks'] as object[])[0]!, { sources: [], accept: plan.login });
      },
      excludes: [{ caller: 'phone' }, { transport: 'ws' }],
      invariants: [
        requestHeaders((_, to) => (to === 'server' ? { 'Proxy-Authorization': undefined } : {})),
      ],
    },
  },
  logs: {
    off: { invariants: [noRecords] },
    on: {
      plan: ({ config }) => {
        config['log'] = { access: 'stdout', calls: 'stdout' };
      },
      invariants: [callRecords, accessLog],
    },
  },
  media: {
    direct: {},
    anchored: {
      plan: (plan) => {
        plan.engineCount = 2;
        for (const trunk of (plan.config['trunks'] ?? []) as object[])
          Object.assign(trunk, { mediaOptions: { followSource: true, flags: ['pad-crypto'] } });
      },
      invariants: [mediaInvariants],
    },
  },
  server: {
    plain: {},
    /** A 100 Trying has only the top Via, and a second port places the calls and alone knows their dialogs. */
    freeswitch: { ...set({ callingPort: 5082 }), excludes: [{ instances: 'embedded' }] },
  },
  lostCalls: { ignore: {}, 'hang-up': repairing('hang-up'), recover: repairing('recover') },
  web: {
    plain: {},
    rules: {
      plan: (plan) => {
        plan.webPrefix = '/shop';
        plan.config['health'] = { ...(plan.config['health'] as object), drainStatuses: 404 };
        plan.config['pools'] = Object.fromEntries(
          hostPools(plan).map((pool) => [pool, { hashBy: 'machine' }]),
        );
        const access = { deny: ['203.0.113.99'], requestsPerSecond: 1_000, bodyBytesMax: 100 };
        const contextRoots = [
          { path: '/', kind: 'converged', access },
          { host: 'www.example.com', path: '/', redirect: 'https://example.com' },
          {
            path: '/shop',
            pool: plan.pool,
            redirectToSlash: true,
            replacePrefix: '/',
            jsonKey: 'prompt',
            hashBalanceFactor: 1.25,
          },
        ];
        const retries = { statuses: [429, 503] };
        plan.config['http'] = { ...(plan.config['http'] as object), contextRoots, retries };
      },
    },
  },
  script: { none: {}, set: { ...set({ hasScript: true }), invariants: [scriptInvariants] } },
  load: { light: {}, busy: set({ isBusy: true }) },
} as const satisfies Record<string, Record<string, Value>>;

/** One value for each option. */
export type Row = {
  readonly [Name in keyof typeof table]: `${keyof (typeof table)[Name] & (string | number)}`;
};

const options: Readonly<Record<string, Readonly<Record<string, Value>>>> = table;
const valueNames = Object.fromEntries(
  Object.entries(options).map(([name, values]) => [name, Object.keys(values)]),
);
const impossible = Object.entries(options).flatMap(([name, values]) =>
  Object.entries(values).flatMap(([value, { excludes = [] }]) =>
    excludes.map((others) => ({ ...others, [name]: value })),
  ),
);

/**
 * Returns rows that contain every possible pair, or larger combination, of values except the given ones. The option
 * `names` merely alternates, and no row has a `script` or a `load`, because one more option in the search would give
 * every chaos seed another history. {@link withScript} and {@link withLoad} add them.
 */
export function rowsWithout(excluded: readonly Partial<Row>[] = [], strength = 2, seed = 1): Row[] {
  const { names: _names, script: _script, load: _load, ...searched } = valueNames;
  const forbidden = [...impossible, ...excluded];
  return coveringRows(searched, forbidden, strength, seededRandom(seed)).map((row, at) => {
    const derived = { ...row, names: 'derived' };
    const isDerived = at % 2 === 1 && !forbidden.some((it) => includes(derived, it));
    return {
      ...row,
      names: isDerived ? 'derived' : 'chosen',
      script: 'none',
      load: 'light',
    } as Row;
  });
}

export function withScript(row: Row): Row {
  return { ...row, script: 'set' };
}

export function withLoad(row: Row): Row {
  return { ...row, load: 'busy' };
}

/** Returns the values of a row, in the order of the table. */
export function valuesOf(row: Row): Value[] {
  return Object.entries(options).map(([name, values]) => values[row[name as keyof Row]]!);
}

export function planOf(row: Row, premises: Premises): Plan {
  const plan = basePlan(premises);
  for (const value of valuesOf(row)) value.plan?.(plan);
  return plan;
}

export function turnOffFailFast({ config }: Plan): void {
  config.sip['failover'] = { ...(config.sip['failover'] as object), failFast: false };
}

/** Returns the rows that differ from a row in one option, and in which a scenario must measure the same. */
export function twinsOf(row: Row): Row[] {
  return valuesOf(row).flatMap(({ behavesLike }, at) =>
    behavesLike === undefined ? [] : { ...row, [Object.keys(options)[at]!]: behavesLike },
  );
}

/** Names a row by the options that do not have their first value, such as `instances=remote,logs=on`. */
export function nameOf(row: Row): string {
  const parts = Object.entries(valueNames).flatMap(([name, [first]]) => {
    const value = row[name as keyof Row];
    return value === first ? [] : `${name}=${value}`;
  });
  return parts.join(',') || 'simplest';
}

/** Reverses {@link nameOf}. The row may be any possible one. */
export function rowNamed(text: string): Row {
  const row = Object.fromEntries(
    Object.entries(valueNames).map(([name, [first]]) => [name, first]),
  );
  for (const part of text === 'simplest' ? [] : text.split(',')) {
    const [name = '', value = ''] = part.split('=');
    if (valueNames[name]?.includes(value) !== true)
      throw new Error(
        `"${part}" is not an option with its value; use ${JSON.stringify(valueNames)}`,
      );
    row[name] = value;
  }
  const conflict = impossible.find((combination) => includes(row, combination));
  if (conflict !== undefined) throw new Error(`no row can have ${JSON.stringify(conflict)}`);
  return row as Row;
}
