import assert from 'node:assert/strict';
import { it } from 'node:test';
import { formatProblem, parseConfig } from '../../../src/host/config/index.ts';

const header = (value: string) => `listeners: [{ requestHeaders: { set: { A: ${value} } } }]`;
const root = (keys: string) => `listeners: [{}], contextRoots: [{ path: /a, kind: web, ${keys} }]`;

for (const [keys, expected] of [
  [header("{ template: '${host}a $$' }"), /^ok $/u],
  [header('US$5'), /^ok $/u],
  [header('$remote_addr'), /^ok .*literal text.*template: \$remote_addr/u],
  [header("'%[src]'"), /^ok .*literal text/u],
  [header('{ template: $uri }'), /^error .*unknown variable \$uri; use \$remote_addr/u],
  [header('{ template: "a\\nb" }'), /^error .*line break/u],
  [header('0'), /^error .*quotes/u],
  ['hashBalanceFactor: 125', /^error .*write 1.25/u],
  [root('jsonKey: $.id'), /^error .*not a member name/u],
  [root('jsonKey: a.0.id'), /^error .*array indexes/u],
  [root('').replace('/a', '/a/*'), /^ok .*write only the prefix/u],
  [root('access: { bodyBytesMax: 100M }'), /^error .*number of bytes/u],
  [root('}, { path: /a/, kind: web, access: {}'), /^error .*listed twice/u],
  [root('replacePrefix: /$1'), /^error .*not a path prefix/u],
  [root('access: { burst: 5 }'), /^error .*set requestsPerSecond/u],
  [root('access: { allow: [office] }'), /^error .*neither an IP address/u],
  [root('access: { allow: [10.1.2.3/8] }'), /^ok .*bits set beyond/u],
] as const) {
  it(`checks http: { ${keys} }`, () => {
    const result = parseConfig(`name: a\ninstances: {}\nhttp: { ${keys} }`, 'peer.yaml');
    const problems = (result.ok ? result.warnings : result.problems).map(formatProblem);
    assert.match(`${result.ok ? 'ok' : 'error'} ${problems.join()}`, expected);
  });
}
