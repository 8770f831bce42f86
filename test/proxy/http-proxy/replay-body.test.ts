import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import { ReplayBody } from '../../../src/proxy/http-proxy/exchange/replay-body.ts';

describe('the beginning of a body kept for another try', () => {
  it('is given up above its bytes, and above its pieces: each costs more than it holds', () => {
    const few = new ReplayBody();
    few.data(Buffer.alloc(httpLimits.replayBytesMax));
    assert.equal(few.canReplay, true);
    few.data(Buffer.alloc(1));
    assert.equal(few.canReplay, false);
    const many = new ReplayBody();
    for (let piece = 0; piece < httpLimits.replayPiecesMax; piece++) many.data(Buffer.alloc(1));
    assert.equal(many.canReplay, true);
    many.data(Buffer.alloc(1));
    assert.equal(many.canReplay, false);
  });

  it('is kept in any number of pieces while the connection opens', () => {
    const body = new ReplayBody();
    const lines = Array.from({ length: 3 * httpLimits.replayPiecesMax }, (_, at) => `${at}\n`);
    for (const line of lines) body.data(Buffer.from(line), true, true);
    const replayed: Uint8Array[] = [];
    body.replayTo({ data: (chunk: Uint8Array) => replayed.push(chunk) } as never);
    assert.equal(Buffer.concat(replayed).toString(), lines.join(''));
    assert.ok(replayed.length <= httpLimits.replayPiecesMax);
  });
});
