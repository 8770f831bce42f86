import type {
  ClusterRules,
  InstanceFlags,
  Pin,
  Policy,
  RegisteredServer,
} from '../../../src/cluster/state/index.ts';

/*
 * Changes to the cluster state, each with the state that a released peer sends and stores after peer "a" has made only that change.
 * Released peers depend on them, so never change a row to match the current code. Add rows for whatever is new.
 */

export type Change =
  | { readonly rules: ClusterRules }
  | { readonly policy: Policy }
  | { readonly instance: string; readonly flags: InstanceFlags }
  | { readonly digest: string; readonly pin: Pin }
  | { readonly registered: RegisteredServer };

export const changes: readonly (readonly [Change, state: string, writtenToday?: string])[] = [
  [
    { rules: { format: 'xml', text: '<user-centric-rules/>' } },
    '{"format":1,"entries":[["rules",1,"a",{"format":"xml","text":"<user-centric-rules/>"}]]}',
    '{"format":1,"entries":[["rules",1,"a",{"format":"xml","previous":"files","text":"<user-centric-rules/>"}]]}',
  ],
  [
    { policy: { algorithm: 'least-calls', httpAlgorithm: 'least-connections' } },
    '{"format":1,"entries":[["policy",1,"a",{"algorithm":"least-calls","httpAlgorithm":"least-connections"}]]}',
  ],
  [
    { instance: 'b', flags: { status: 'enabled', weight: 2.5 } },
    '{"format":1,"entries":[["instance/b",1,"a",{"status":"enabled","weight":2.5}]]}',
  ],
  [
    { instance: 'b', flags: { status: 'draining' } },
    '{"format":1,"entries":[["instance/b",1,"a",{"status":"draining"}]]}',
  ],
  [
    { instance: 'b', flags: { status: 'disabled', quiesceMs: 60_000 } },
    '{"format":1,"entries":[["instance/b",1,"a",{"quiesceMs":60000,"status":"disabled"}]]}',
  ],
  [
    { digest: 'M3pYopf1O_8UAeov_gei0A', pin: { key: 'room-7', instance: 'b' } },
    '{"format":1,"entries":[["pin/M3pYopf1O_8UAeov_gei0A",1,"a",{"instance":"b","key":"room-7"}]]}',
  ],
  [
    { digest: 'pool__giszrYfeov_gei0A', pin: { key: 'room-7', instance: 'b', pool: 'acme' } },
    '{"format":1,"entries":[["poolpin/pool__giszrYfeov_gei0A",1,"a",{"instance":"b","key":"room-7","pool":"acme"}]]}',
  ],
  [
    {
      registered: {
        server: {
          name: 's1',
          sip: { host: '192.0.2.9', port: 5080, transport: 'tcp' },
          http: { host: 'web.example', port: 8080 },
          jvmRoute: 'node1',
          weight: 2,
          priority: 2,
          group: 'east',
          callsMax: 500,
          heir: 's2',
          status: 'draining',
        },
        renewal: 7,
      },
    },
    '{"format":1,"entries":[["server/s1",1,"a",{"callsMax":500,"group":"east","heir":"s2","http":{"host":"web.example","port":8080},"jvmRoute":"node1","priority":2,"renewal":7,"sip":{"host":"192.0.2.9","port":5080,"transport":"tcp"},"status":"draining","weight":2}]]}',
  ],
  [
    {
      registered: {
        server: { name: 's1', http: { host: '2001:db8::9', port: 8080 }, weight: 1 },
        renewal: 7,
      },
    },
    '{"format":1,"entries":[["server/s1",1,"a",{"http":{"host":"2001:db8::9","port":8080},"renewal":7,"weight":1}]]}',
  ],
  [
    {
      registered: {
        server: { name: 's1', sip: { host: '192.0.2.9', port: 5061, transport: 'tls' }, weight: 1 },
        renewal: 7,
      },
    },
    '{"format":1,"entries":[["server/s1",1,"a",{"renewal":7,"sip":{"host":"192.0.2.9","port":5061,"transport":"tls"},"weight":1}]]}',
    '{"format":1,"entries":[["pooled/s1",1,"a",{"pool":"default","renewal":7,"sip":{"host":"192.0.2.9","port":5061,"transport":"tls"},"weight":1}]]}',
  ],
  [
    {
      registered: {
        server: {
          name: 's1',
          sip: { host: '192.0.2.9', port: 5080, transport: 'udp' },
          weight: 1,
          pool: 'acme',
        },
        renewal: 7,
      },
    },
    '{"format":1,"entries":[["pooled/s1",1,"a",{"pool":"acme","renewal":7,"sip":{"host":"192.0.2.9","port":5080,"transport":"udp"},"weight":1}]]}',
  ],
];

/** A state with several entries and with tombstones, and the digest that a released peer announces for it. */
export const mixedState = {
  text: '{"format":1,"entries":[["instance/b",5,"a",{"quiesceMs":60000,"status":"disabled"}],["pin/M3pYopf1O_8UAeov_gei0A",6,"a",{"instance":"b","key":"room-7"}],["policy",2,"a",{"algorithm":"least-calls","httpAlgorithm":"least-connections"}],["pooled/s1",11,"a",{"pool":"acme","renewal":7,"sip":{"host":"192.0.2.9","port":5080,"transport":"udp"},"weight":1}],["poolpin/pool__giszrYfeov_gei0A",7,"a",{"instance":"b","key":"room-7","pool":"acme"}],["rules",13,"a"],["server/s1",12,"a"]]}',
  digest: 'krxO5-Oq',
};
