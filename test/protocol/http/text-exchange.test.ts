import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HeaderBlock, TextExchange } from '../../../src/protocol/http/index.ts';

/** What an exchange hears when the other end does this. */
function heard(act: (exchange: TextExchange) => void): readonly (string | undefined)[] {
  const texts: (string | undefined)[] = [];
  act(new TextExchange(8, (text) => texts.push(text)));
  return texts;
}

const headOf = (status: number): Parameters<TextExchange['head']>[0] => ({
  ...{ status, reason: '', headers: HeaderBlock.empty, framing: { kind: 'chunked' } },
});

describe('an exchange of texts between peers', () => {
  it('gives the whole text, or says once that there is none', () => {
    const say = (...chunks: readonly string[]) => {
      return (exchange: TextExchange): void => {
        exchange.head(headOf(200));
        for (const chunk of chunks) exchange.data(Buffer.from(chunk));
        exchange.end();
      };
    };
    assert.deepEqual(heard(say('gr', 'üß', 'e')), ['grüße']);
    assert.deepEqual(heard(say('too ', 'long ', 'a text')), [undefined]);
    assert.deepEqual(
      heard((exchange) => exchange.head(headOf(404))),
      [undefined],
    );
    assert.deepEqual(
      heard((exchange) => exchange.reset()),
      [undefined],
    );
  });

  it('says no more than the other end takes', () => {
    const exchange = new TextExchange(8, () => undefined);
    const said: number[] = [];
    let ends = 0;
    const text = Buffer.alloc(100_000);
    exchange.say(text, {
      data: (chunk) => {
        said.push(chunk.length);
        exchange.pause();
      },
      end: () => ends++,
    });
    assert.deepEqual([said.length, ends], [1, 0]);
    while (ends === 0) exchange.resume();
    assert.equal(
      said.reduce((sum, bytes) => sum + bytes, 0),
      text.length,
    );
  });
});
