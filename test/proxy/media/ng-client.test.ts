import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { Counters } from '../../../src/base/counters.ts';
import { readStatistics } from '../../../src/proxy/media/real-engine.ts';
import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import { NgClient, type NgResult } from '../../../src/proxy/media/ng-client.ts';
import { decodeDatagram, encodeDatagram } from '../../../src/proxy/media/ng-codec.ts';
import { sessionsIn } from '../../../src/proxy/media/session.ts';
import { Clock } from '../../../src/testing/clock.ts';

function rig() {
  const [clock, counters] = [new Clock(), new Counters()];
  const sent: string[] = [];
  const results: NgResult[] = [];
  const client = new NgClient({
    clock,
    counters,
    send: (bytes) => void sent.push(bytes.toString()),
    guard: (step) => step(),
  });
  const send = (cookie: string, command = 'offer'): void =>
    client.send(cookie, { command }, 500, (result) => void results.push(result));
  return { clock, counters, sent, results, client, send };
}

describe('the client of an engine', () => {
  it('repeats a command until it times out', () => {
    const { clock, sent, results, send } = rig();
    send('a');
    clock.run(499);
    assert.deepEqual([sent, results], [Array(3).fill('a d7:command5:offere'), []]);
    clock.run(1);
    assert.deepEqual(results, ['timeout']);
  });

  it('ignores unknown cookies, malformed replies and duplicates', () => {
    const { client, counters, results, send } = rig();
    send('a');
    for (const text of [
      '',
      'b d1:ni1ee',
      'a d1:n',
      'a l-3:',
      'a d-3:',
      `a ${'l'.repeat(60_000)}`,
      'a d1:ni2ee',
      'a d1:ni3ee',
    ])
      client.receive(Buffer.from(text));
    assert.deepEqual([results, counters.get('media_commands', 'malformed')], [[{ n: 2 }], 4]);
  });

  it('bounds the waiting commands, but still pings', () => {
    const { client, counters, results, send } = rig();
    for (let count = 0; count <= mediaLimits.commandsMax; count++) send(String(count));
    send('ping', 'ping');
    assert.deepEqual(
      [results, counters.get('media_commands', 'too-many'), client.size],
      [['too-many'], 1, mediaLimits.commandsMax + 1],
    );
  });

  it('reads any damaged reply without an exception', async () => {
    const party = { label: 'a/final/', medias: [{ flags: ['ICE'] }] };
    const reply = encodeDatagram('a', {
      tags: { '0123456789abcdorr0-outside': party },
      statistics: { interfaces: [{ name: 'x', ports: { free: 1 } }] },
    });
    assert.equal(sessionsIn(decodeDatagram(reply)!).length, 1);
    const change = fc.tuple(
      fc.nat(reply.length - 1),
      fc.constantFrom('d', 'l', 'i', 'e', '-', ':', '0', '9', '.'),
    );
    await fc.assert(
      fc.property(fc.array(change, { maxLength: 3 }), (changes) => {
        const damaged = Buffer.from(reply);
        for (const [at, text] of changes) damaged.write(text, at);
        const content = decodeDatagram(damaged) ?? {};
        assert.ok(sessionsIn(content).length <= 1);
        assert.ok(readStatistics(content).interfaces.every((name) => typeof name === 'string'));
      }),
      { numRuns: 1_000 },
    );
  });
});
