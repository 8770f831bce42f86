import { execFile } from 'node:child_process';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { requireNamespaces } from '../../../support/namespaces.ts';
import { withoutIpv6 } from './sip-rig.ts';

const support = (name: string): string =>
  fileURLToPath(new URL(`../../../support/${name}.ts`, import.meta.url));

describe('a wildcard UDP listener on a host with several addresses', () => {
  for (const wildcard of ['0.0.0.0', '::']) {
    for (const koffi of ['with koffi', 'without koffi']) {
      const skip = wildcard === '::' && withoutIpv6;
      it(
        `on ${wildcard} sends from the address that the client used (${koffi})`,
        { skip },
        async (t) => {
          if (!requireNamespaces(t)) return;
          const preload = koffi === 'with koffi' ? [] : ['--import', support('without-koffi')];
          const node = [process.execPath, ...preload];
          await promisify(execFile)(
            'unshare',
            ['--net', ...node, support('wildcard-listener-main'), wildcard],
            { timeout: 60_000 },
          );
        },
      );
    }
  }
});
