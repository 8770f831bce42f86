import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { Stamper } from '../../../src/cluster/routing/stamp.ts';

const namesWith = (...ids: string[]) =>
  new Stamper(
    ids.map((id) => ({ id, secret: Buffer.alloc(32, id) })),
    () => true,
  ).opaqueNames;
const name = '10.0.0.21_5080';
const anyName = fc.stringMatching(/^[\w.-]{1,64}$/);

describe('An opaque name', () => {
  it('is the same at all peers, has only the characters of a name, and can be reversed', async () => {
    const [one, other, third] = [namesWith('a'), namesWith('a'), namesWith('a')];
    const holds = (each: string): void => {
      const text = one.conceal(each);
      assert.match(text, /^_[\w-]{13,}$/);
      assert.equal(other.conceal(each), text);
      assert.equal(third.reveal(text), each);
    };
    await fc.assert(fc.property(anyName, holds), {
      examples: [['_-.__--..'], ['2001-db8--21_5060']],
    });
  });

  it('keeps the form that running sessions have', () => {
    assert.equal(namesWith('a').conceal(name), '_ns1yriV5Hz4PP3ISdJw5Zce5ywW');
  });

  it('depends on the key, and opens as long as that key is configured', () => {
    const text = namesWith('old').conceal(name);
    assert.notEqual(namesWith('new', 'old').conceal(name), text);
    assert.equal(namesWith('new', 'old').reveal(text), name);
    assert.equal(namesWith('old', 'new').reveal(namesWith('new', 'old').conceal(name)), name);
    assert.equal(namesWith('new').reveal(text), text);
  });

  it('is not confused with a readable name, even one that begins like it', async () => {
    const names = namesWith('a');
    await fc.assert(fc.property(anyName, (each) => names.reveal(`_${each}`) === `_${each}`));
    assert.equal(names.reveal(name), name);
  });
});
