import assert from 'node:assert/strict';
import {
  instancesPages,
  pinsPages,
  policyPages,
  rulesPages,
  statePages,
  type Answer,
  type ChangeOutcome,
  type MemberStatus,
  type Route,
  type RulesStatus,
  type ServersSource,
} from '../../src/host/admin/index.ts';
import type { PinView } from '../../src/host/admin/pins-pages.ts';
import { ClusterState, pinIn, type ChangeFault } from '../../src/cluster/state/index.ts';
import { digestInPool } from '../../src/protocol/ring/index.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';

const member: MemberStatus = {
  name: 'peer-1',
  state: 'alive',
  address: '127.0.0.1:1',
  status: 'ready',
  weight: 1,
};

/** The pages of what all peers share over a real state of peer-1, which stores nothing. */
export class SharedPages {
  readonly state: ClusterState = new ClusterState('peer-1');
  readonly audit: string[] = [];
  readonly routes: readonly Route[];
  running: RulesStatus = { source: 'file', digest: 'abc', odd: [], isOverdue: false };
  fileText: string | undefined;
  /** What every change comes to, where it is to fail. */
  fault: ChangeFault | undefined;
  view: PinView = { instances: new Map([[member.name, {}]]) };
  stored: 'disk' | 'memory' | 'failed' = 'memory';

  /** Rules that begin with `good` can be loaded. */
  /** Calls of instances that peers have told. */
  readonly calls: Map<string, number> = new Map<string, number>();

  constructor() {
    const { state } = this;
    const source = {
      get status() {
        return { clock: state.clock, digest: state.digest.slice(0, 8) };
      },
      get rules() {
        return state.rules;
      },
      get previousRules() {
        return state.previousRules;
      },
      get fileRevision() {
        return state.fileRevision;
      },
      get policy() {
        return state.policy;
      },
      entries: () => state.entries(),
      instance: (name: string) => state.instance(name),
      instances: () => state.instances(),
      setRules: (...args: Parameters<ClusterState['setRules']>) =>
        this.#outcome(state.setRules(...args)),
      setPolicy: (...args: Parameters<ClusterState['setPolicy']>) =>
        this.#outcome(state.setPolicy(...args)),
      pins: () => [...state.pins().values()],
      setPin: (key: string, instance: string | undefined, pool: string) =>
        this.#outcome(
          state.setPin(
            digestInPool(digestOf(key), pool),
            instance === undefined ? instance : pinIn(pool, key, instance),
          ),
        ),
      setInstance: (...args: Parameters<ClusterState['setInstance']>) =>
        this.#outcome(state.setInstance(...args)),
    };
    const fileText = (): string | undefined => this.fileText;
    const rules = {
      status: () => this.running,
      text: 'of a file',
      get configuredText() {
        return fileText();
      },
      check: (text: string, name: string) =>
        text.startsWith('good') ? [] : [`${name}:3:5: error: bad`],
    };
    const audit = (line: string): void => void this.audit.push(line);
    this.routes = [
      ...rulesPages(source, rules, audit, { peers: () => [], poolWarnings: () => [] }),
      ...instancesPages(
        source,
        () => [member],
        audit,
        this.#servers(),
        () => Promise.resolve((name) => this.calls.get(name)),
      ),
      ...policyPages(source, audit),
      ...pinsPages(source, () => this.view, audit),
      ...statePages(source),
    ];
  }

  /** Asks a page; `target` is `/path` or `/path/rest?query`. */
  async ask(
    method: Route['method'],
    target: string,
    body?: unknown,
  ): Promise<Answer & { json: Record<string, unknown> }> {
    const [full = '', query] = target.split('?');
    const isAt = (path: string): boolean =>
      path === full || (path.endsWith('/') && full.startsWith(path));
    const route = this.routes.find((each) => each.method === method && isAt(each.path));
    assert.ok(route, `${method} ${target}`);
    const answer = await route.serve({
      query: new Map(new URLSearchParams(query)),
      rest: route.path.endsWith('/') ? full.slice(route.path.length) : '',
      maySeeAll: true,
      mayChange: true,
      by: '127.0.0.1',
      body: () => Promise.resolve(typeof body === 'string' ? body : JSON.stringify(body)),
    });
    return { ...answer, json: JSON.parse(answer.body) as Record<string, unknown> };
  }

  #servers(): ServersSource {
    const { state } = this;
    return {
      get servers() {
        return state.servers().map(({ server }) => server);
      },
      register: (server) => {
        if (state.server(server.name) !== undefined) return Promise.resolve('known');
        return this.#outcome(state.setServer(server.name, { server, renewal: 1 }));
      },
      objection: ({ sip }) => (sip?.host === '192.0.2.9' ? 'it cannot answer' : undefined),
      healthOf: (name) => (name === 'fs-9' ? 'gone' : undefined),
      forget: (name) => state.server(name) && this.#outcome(state.setServer(name, undefined)),
    };
  }

  #outcome(fault: ChangeFault | undefined): Promise<ChangeOutcome> {
    const found = this.fault ?? fault;
    return Promise.resolve(
      found === undefined ? { ok: true, stored: this.stored } : { ok: false, fault: found },
    );
  }
}
