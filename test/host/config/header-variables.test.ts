import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { formatProblem, parseConfig } from '../../../src/host/config/index.ts';

const settingsWith: Record<string, (set: object) => object> = {
  'from a trunk': (set) => ({
    trunks: [{ name: 'a', sources: ['192.0.2.1'], incomingHeaders: { set } }],
  }),
  'to a trunk': (set) => ({
    trunks: [{ name: 'a', gateways: ['192.0.2.1'], outgoingHeaders: { set } }],
  }),
  'of HTTP': (set) => ({ http: { listeners: [{ responseHeaders: { set } }] } }),
};

const variables = [
  ...['$tU', 'sip:+49$rU@$td', '$si:$sp', '$var(account)', '$(hdr(X-A))', '$(rU{s.int})'],
  ...['$remote_addr', '%[src]', '${EXTEN}', '${CALLERID(num)}', '${caller_id_number}'],
];
const ordinary = ['$5', 'US$ 0.02/min', '5$', '$9.99', '100%', 'a%20b', '$2b$10$tUx9Kq', 'Ke$ha'];

for (const [title, settings] of Object.entries(settingsWith))
  describe(`a header value ${title}`, () => {
    function warningsFor(value: string): string[] {
      const keys = { sip: { listeners: [{ transport: 'udp' }] }, instances: {} };
      const text = JSON.stringify({ ...keys, ...settings({ 'X-A': value }) });
      const result = parseConfig(text, 'peer.yaml', {
        hostname: 'a',
        env: {},
        readFile: () => undefined,
      });
      assert.ok(result.ok);
      return result.warnings.map(formatProblem).filter((line) => line.includes('X-A'));
    }

    it("gets one warning for another product's variable, which does not show the value", () => {
      for (const variable of variables) {
        const warnings = warningsFor(`hunter2 ${variable}`);
        assert.equal(warnings.length, 1, variable);
        assert.match(warnings[0]!, /sent as literal text; .*\(rules\.script\)/u);
        assert.doesNotMatch(warnings[0]!, /hunter2/u);
      }
    });

    it('gets no warning for ordinary text', () => {
      for (const text of ordinary) assert.deepEqual(warningsFor(text), [], text);
    });
  });
