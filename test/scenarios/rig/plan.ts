import type { VoiceApplication } from '../../../src/audio/index.ts';
import type { LostCallMode } from '../../../src/base/lost-calls.ts';
import type { CreateApplication } from '../../../src/sessions/module/interface.ts';
import type { ConfigKeys } from '../../../src/testing/configs.ts';
import type { ClientTransport } from '../../sim/site/peer-sockets.ts';

/** The SIP domain of the site, and the DNS name of the two gateways. */
export const domain = 'example.com';
export const carrierDomain = 'carrier.example';
/** The name under which a carrier with an account knows the cluster. */
export const advertisedName = 'sbc.example.com';

/** The properties of a site that depend on where it runs, and not on its options. */
export interface Premises {
  /** The number of hosts with an instance in the pool that the scenarios use. */
  readonly hostCount: number;
  /** Only simulated servers can use TCP. */
  readonly serverTransport?: 'TCP' | undefined;
  /** Whether sidecar servers listen on 127.0.0.1, where only their own peer reaches them. */
  readonly isLoopback?: boolean | undefined;
  /** The IP addresses of the carrier's two gateways. */
  readonly gatewayHosts: readonly [string, string];
  /** Whether time is virtual, so that a duration can be compared with the one that a peer has measured. */
  readonly isTimeExact: boolean;
}

/** A simulated site that runs the files of `sailring init`, on the network that those files expect. */
export interface Installation {
  /** Whether keepalived moves the shared addresses. Otherwise they belong to a sprayer. */
  readonly isFloating: boolean;
  readonly hasInnerAddress: boolean;
  readonly configOf: (peer: string) => ConfigKeys;
}

/** The description of a site. Each option fills in its part, and a deployment builds the site from it. */
export interface Plan extends Premises {
  instances: 'sidecar' | 'remote' | 'embedded';
  /** The module of simulated embedded instances. By default, they act as the strict user agents do. */
  module?: CreateApplication;
  /** Whether simulated embedded instances keep their values in a database. */
  hasDatabase?: boolean;
  /** Whether simulated peers restart, for which promises must settle while time passes. */
  hasRestarts?: boolean;
  /** The dialogue of each call of the default module, which then uses `sailring/audio`. It needs `hasSdp`. */
  talk?: VoiceApplication['talk'];
  /** Whether the simulated user agents send SDP in every row. */
  hasSdp?: boolean;
  /** If this is set, the simulated servers imitate FreeSWITCH, and call from this port. */
  callingPort?: number;
  /** If this is set, only `trunks` of `config` applies. */
  installation?: Installation;
  workers: number;
  /** The transport of the phones and gateways. By default, servers use UDP. */
  transport: ClientTransport;
  sprayer: 'per-packet' | 'per-flow';
  /** The pool in which all requests must be served. */
  pool: string;
  /** The pool of a further host, which must never get a request. */
  otherPool?: string;
  /** The name of the trunk to which the gateways belong. With a trunk, incoming calls come from the gateways. */
  trunk?: string;
  /** Whether the carrier demands an account, national numbers and the advertised name. */
  hasAccount: boolean;
  /** The account with which the gateways log in at the peers. */
  login?: { readonly user: string; readonly password: string };
  /** Whether servers may also call a number at the peer's address. */
  hasRoutes?: boolean;
  /** The number of media engines. Only the simulator has them. */
  engineCount: number;
  /** Unless this is `ignore`, the simulated parties send SDP, and `media.recover` is set if there are engines. */
  lostCalls: LostCallMode;
  /** The CSV text of `rules.prefixes`. It selects the pool of the users that are telephone numbers. */
  prefixes?: string;
  /** Whether a rule makes the user in To, and the room of a web request, the routing key. */
  hasKeyRule: boolean;
  /** Whether the peers run the script of `site-script.ts`. Only the simulator has it. */
  hasScript?: boolean;
  /** Whether the peers share calls in batches from the start, as they do at high rates. Only the simulator can. */
  isBusy?: boolean;
  /** The path prefix that browsers use and the peers strip. With one, each request also has a JSON body. */
  webPrefix: string;
  /** The configuration keys of all peers. A deployment adds those for addresses and instances. */
  readonly config: { sip: Record<string, unknown>; [key: string]: unknown };
  /** The XML of each section of the rule file. */
  readonly rules: Partial<Record<`${'sip' | 'http'}-${'rules' | 'pools'}`, string>>;
  /** The headers that the parties add to their requests. */
  readonly headers: {
    /** For every SIP request of a phone or gateway. */
    readonly outside: Record<string, string>;
    /** For every SIP request of a server. */
    readonly servers: Record<string, string>;
    /** For SIP requests to the cluster outside a dialog, except CANCEL, and for web requests. */
    readonly initial: Record<string, string>;
    readonly web: Record<string, string>;
  };
}

/** The value of every header that a party has no right to set. */
export const forged = 'forged';

/** Returns the plan of the simplest site. Its parties forge every header that the peers vouch for. */
export function basePlan(premises: Premises): Plan {
  const trusted = {
    'X-Real-IP': forged,
    'X-Client-Certificate': forged,
    'X-Sailring-Trunk': forged,
    'X-Sailring-Recovered': forged,
  };
  return {
    ...premises,
    instances: 'sidecar',
    workers: 1,
    transport: 'UDP',
    sprayer: 'per-flow',
    pool: 'default',
    hasAccount: false,
    engineCount: 0,
    lostCalls: 'ignore',
    hasKeyRule: false,
    webPrefix: '',
    config: { sip: { aliases: [domain], sourceHeader: 'X-Real-IP', protection: { ban: {} } } },
    rules: {},
    headers: {
      outside: { ...trusted },
      servers: { ...trusted },
      initial: {},
      web: {
        'X-Forwarded-For': forged,
        'X-Forwarded-Host': forged,
        'X-Real-IP': forged,
        'Client-Cert': forged,
        'proxy-keep': forged,
      },
    },
  };
}

/** Returns the pool of each host that has an instance. */
export function hostPools({ hostCount, pool, otherPool }: Plan): string[] {
  return [...Array<string>(hostCount).fill(pool), ...(otherPool === undefined ? [] : [otherPool])];
}

/** Returns the rule file, or undefined if the site has no rules. */
export function ruleFile({ rules }: Plan): string | undefined {
  const sections = Object.entries(rules).map(([name, xml]) => `<${name}>${xml}</${name}>`);
  return sections.length === 0
    ? undefined
    : `<user-centric-rules>${sections.join('')}</user-centric-rules>`;
}

export function headerLines(headers: Readonly<Record<string, string>>): string[] {
  return Object.entries(headers).map(([name, value]) => `${name}: ${value}`);
}
