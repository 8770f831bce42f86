import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Resolver } from '../../../src/host/config/resolve.ts';

function resolverOf(content: Buffer): Resolver {
  return new Resolver('/etc', { hostname: 'host', env: {}, readFile: () => content });
}

describe('the file of a secret', () => {
  const source = { file: 'secret' };

  it('may have a byte order mark and a final line break', () => {
    const wide = Buffer.from('\ufeffpäss\r\n', 'utf16le');
    for (const bytes of [Buffer.from('\ufeffpäss\n'), wide, Buffer.from(wide).swap16()])
      assert.deepEqual(resolverOf(bytes).secret([], source), Buffer.from('päss'));
  });

  it('is rejected if it is not text, unless the secret consists of bytes', () => {
    const bytes = Buffer.from([0xef, 0xbb, 0xbf, 0xe4, 0x41]);
    const resolver = resolverOf(bytes);
    assert.deepEqual(resolver.secret([], source, 'bytes'), bytes);
    assert.equal(resolver.secret([], source), undefined);
    assert.match(resolver.errors[0]!.message, /^secret: the file is not valid UTF-8/u);
  });
});
