import assert from 'node:assert/strict';
import type { Rules } from '../../src/protocol/dcr/index.ts';
import { readRulesText } from '../../src/host/io/rules/index.ts';
import { uriReader } from '../../src/cluster/routing/rule-subjects.ts';
import type { CallOptions, OutgoingCall } from '../../src/testing/call.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { Simulation, type SimulationOptions } from './simulation.ts';

/** The pool comes from a header that CANCEL, ACK and BYE lack, or else from the Request-URI. */
export const tenantRules: Rules = rulesOf(`<user-centric-rules>
  <sip-rules><header name="Room" return="request.Room"><exist/></header></sip-rules>
  <sip-pools>
    <header name="Tenant" return="request.Tenant"><exist/></header>
    <request-uri return="constant.b"><match>@b[.]example</match></request-uri>
  </sip-pools>
</user-centric-rules>`);

export function rulesOf(text: string): Rules {
  const tools = { uris: uriReader, numbers: { resolve: (number: string) => number } };
  const loaded = readRulesText(text, 'rules', tools);
  assert.ok(loaded.ok, JSON.stringify(loaded));
  return loaded.rules;
}

export type Servers = 'sidecar' | 'remote';

/** Two tenants with two servers each, and one server in the default pool, which must not become a last resort. */
export class Tenants {
  readonly simulation: Simulation;
  readonly servers: Servers;
  /** The pool of each instance. A sidecar peer reads its entry when it starts. */
  readonly poolOf: Map<string, string>;

  constructor(
    servers: Servers,
    options: Partial<SimulationOptions> = {},
    keys: ConfigKeys = {},
    pools = ['a', 'a', 'b', 'b', 'default'],
  ) {
    const prefix = servers === 'sidecar' ? 'p' : 's';
    this.servers = servers;
    this.poolOf = new Map(pools.map((pool, at) => [`${prefix}${at + 1}`, pool]));
    const list = [...this.poolOf].map(([name, pool], at) => ({
      name,
      pool,
      sip: `10.0.2.${at + 1}:5080`,
    }));
    this.simulation = new Simulation({
      seed: 1,
      sprayer: 'per-packet',
      peers: servers === 'sidecar' ? pools.length : 3,
      rules: tenantRules,
      config: (name) =>
        servers === 'sidecar'
          ? { pool: this.poolOf.get(name), ...keys }
          : { application: undefined, instances: { list }, ...keys },
      ...options,
    });
  }

  instancesOf(pool: string): string[] {
    return [...this.poolOf].flatMap(([name, each]) => (each === pool ? [name] : []));
  }

  server(instance: string): UserAgent {
    return this.simulation.servers.agentOf(instance);
  }

  /** Kills a server, and its peer too in sidecar mode. */
  kill(instance: string): void {
    if (this.servers === 'sidecar') this.simulation.kill(instance, 'process', 500);
    else this.simulation.servers.unreachable.add(instance);
  }

  /** Places a call for a tenant, and runs the clock for a second. */
  call(
    tenant: string | undefined,
    options: Partial<CallOptions> = {},
    from: UserAgent = this.simulation.phone(),
  ): OutgoingCall {
    const headers = [
      ...(tenant === undefined ? [] : [`Tenant: ${tenant}`]),
      ...(options.headers ?? []),
    ];
    const call = from.call({ uri: 'sip:answer@example.com', ...options, headers });
    call.start();
    this.simulation.clock.run(1_000);
    return call;
  }

  /** Returns the instances to which the peers have sent a call's messages, or only its requests of one method. */
  reached(callId: string, method?: string): string[] {
    const { trace, peers } = this.simulation;
    const hops = trace.hops.filter(
      ({ leg, from, message }) =>
        leg === 'application' &&
        peers.has(from) &&
        message?.callId === callId &&
        (method === undefined || (message.isRequest && message.method === method)),
    );
    return [...new Set(hops.map(({ to }) => to.replace(/-app$/, '')))];
  }

  poolsReached(callId: string, method?: string): string[] {
    return [
      ...new Set(this.reached(callId, method).map((name) => this.poolOf.get(name) ?? name)),
    ].sort();
  }
}
