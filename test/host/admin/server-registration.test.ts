import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SharedPages as Given } from '../../support/shared-pages.ts';

const fs1 = '/instances/fs-1';
const place = { sip: '127.0.0.1:5080', http: '127.0.0.1:8080' };

describe('a server that registers', () => {
  it('is listed with its address, told of once, and forgotten with what was decided about it', async () => {
    const given = new Given();
    assert.equal((await given.ask('PUT', fs1, place)).status, 200);
    const again = await given.ask('PUT', fs1, place);
    assert.equal(again.status, 200);
    assert.equal(again.json['clock'], 1);
    assert.equal(given.audit.length, 1);
    assert.equal((await given.ask('PUT', fs1, { status: 'draining' })).status, 200);
    const { instances } = (await given.ask('GET', '/instances')).json;
    assert.deepEqual((instances as unknown[])[0], {
      name: 'fs-1',
      state: null,
      status: 'ready',
      weight: 1,
      decided: { status: 'draining' },
      ...place,
    });
    assert.equal((await given.ask('DELETE', fs1)).status, 200);
    assert.deepEqual(given.state.servers(), []);
    assert.deepEqual(given.state.instances(), []);
    assert.equal((await given.ask('DELETE', fs1)).status, 404);
  });

  it('says what kind of server it is', async () => {
    const given = new Given();
    const more = { jvmRoute: 'r1', weight: 2, priority: 2, group: 'v2', callsMax: 3, heir: 'fs-2' };
    const body = { ...more, sip: '[::1]:5080', transport: 'tcp', status: 'draining' };
    assert.equal((await given.ask('PUT', fs1, body)).status, 200);
    assert.deepEqual(given.state.server('fs-1')?.server, {
      name: 'fs-1',
      sip: { host: '::1', port: 5080, transport: 'tcp' },
      ...more,
      status: 'draining',
    });
  });

  const refused: readonly (readonly [object, number, RegExp, string?])[] = [
    [{ sip: '10.0.0.1' }, 400, /^sip "10.0.0.1" is not host:port; write /],
    [{ sip: 5080 }, 400, /^sip must be text, not a number; /],
    [{ ...place, wieght: 2 }, 400, /^unknown key "wieght"; valid keys: sip, /],
    [{ ...place, quiesceMs: 2 }, 400, /^unknown key "quiesceMs"/],
    [{ sip: '192.0.2.9:5080' }, 400, /^it cannot answer$/],
    [place, 409, /"peer-1" belongs to a peer/, '/instances/peer-1'],
    [place, 404, /^invalid instance name; use /, '/instances/a%20b'],
  ];
  for (const [body, status, error, path = fs1] of refused)
    it(`is refused with ${JSON.stringify(body)} at ${path}`, async () => {
      const answer = await new Given().ask('PUT', path, body);
      assert.equal(answer.status, status);
      assert.match(String(answer.json['error']), error);
    });
});
