import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';

describe('the local address in a HEP packet', () => {
  it('is the wildcard address while the process is out of file descriptors', () => {
    const module = new URL(
      '../../../../src/host/features/hep/hosted/own-address.ts',
      import.meta.url,
    ).href;
    const program = `
      import { closeSync, openSync } from 'node:fs';
      import { OwnAddress } from ${JSON.stringify(module)};
      const own = new OwnAddress();
      const find = () => own.towards({ address: '0.0.0.0', port: 1 }, { address: '127.0.0.1', port: 2 }, 0).address;
      const files = [];
      try { for (;;) files.push(openSync('/dev/null')); } catch {}
      const during = find();
      for (const file of files) closeSync(file);
      console.log(during, find());`;
    const shell = ['-c', 'ulimit -n 128 && exec "$0" --input-type=module -e "$1"'];
    const printed = execFileSync('sh', [...shell, process.execPath, program], { encoding: 'utf8' });
    assert.equal(printed, '0.0.0.0 127.0.0.1\n');
  });
});
