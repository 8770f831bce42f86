import assert from 'node:assert/strict';
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { run } from '../cli/recorded-output.ts';
import { ManualPage } from '../support/manual-page.ts';
import { NamespaceSite } from '../support/namespace-site.ts';
import { findTool, requireTool } from '../support/tools.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { main } from '../support/program.ts';

/*
 * Installs and starts the site that the manual's `sailring init` command generates. No systemd runs: each host gets its
 * own /etc, /var/lib and /var/log, a `systemctl` that only records its arguments, and the unit's Exec lines with a
 * read-only /etc.
 */

const hosts = [11, 12, 13];
/** By default, SIPp aborts a call when a retransmission arrives late, which happens on a loaded machine. */
const tolerant = ['-default_behaviors', 'all,-abortunexp'];

function createPrograms(folder: string): void {
  mkdirSync(folder);
  symlinkSync(process.execPath, join(folder, 'node'));
  const scripts = {
    sailring: `exec '${process.execPath}' '${main}' "$@"`,
    systemctl: 'echo "systemctl $*"',
  };
  for (const [name, text] of Object.entries(scripts))
    writeFileSync(join(folder, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
}

function createRoot(folder: string): void {
  for (const name of ['etc', 'lib/sailring', 'log/sailring'])
    mkdirSync(join(folder, name), { recursive: true });
  chmodSync(join(folder, 'etc'), 0o755);
  writeFileSync(join(folder, 'etc/passwd'), 'root:x:0:0::/root:/bin/sh\n');
  writeFileSync(join(folder, 'etc/group'), 'root:x:0:\n');
}

/** Returns the arguments of `sh` for a command on a host. `ip netns exec` gives it a mount namespace of its own. */
function shell(command: string, etc: 'ro' | 'rw' = 'ro'): string[] {
  const mounts = `mount --bind ../bin /usr/local/sbin; mount --bind lib /var/lib; mount --bind log /var/log; mount --bind -o ${etc} etc /etc`;
  return [
    '-ec',
    `${mounts}; export PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin; ${command}`,
  ];
}

it('installs and starts a generated site', async (t) => {
  if (!requireNamespaces(t)) return;
  for (const tool of ['curl', 'haproxy', 'keepalived', 'promtool', 'sipp'] as const)
    if (!requireTool(tool, t)) return;
  const site = new NamespaceSite(t);
  const output = join(site.folder, 'sailring-cluster');
  const read = (path: string): string => readFileSync(join(output, path), 'utf8');
  const command = new ManualPage('deploy/cluster.md').commands('sailring init peer-1');
  const args = command.replaceAll('\\\n', ' ').trim().split(/\s+/u).slice(1);
  const settings = join(site.folder, 'settings.yaml');
  writeFileSync(settings, 'log: { calls: records/calls.log }\n');
  const options = ['--front-end', 'haproxy', '--settings', settings, '-o', output];
  assert.equal((await run([...args, ...options])).err, '');
  // A run in a terminal leaves its records in the host's folder, and they must not replace the link.
  mkdirSync(join(output, 'peer-1/records'));
  writeFileSync(join(output, 'peer-1/records/calls.log'), '{}\n');
  const header = `Authorization: Bearer ${read('sailring-token').trim()}`;
  const get = (url: string): Promise<string> =>
    site.run('router', 'curl', ['-fs', '--noproxy', '*', '-H', header, `http://${url}`]);
  createPrograms(join(site.folder, 'bin'));
  const unit = (name: string): string =>
    new RegExp(`^${name}=(.*)$`, 'mu').exec(read('peer-1/sailring.service'))![1]!;

  await Promise.all(
    hosts.map(async (host) => {
      createRoot(site.folderOf(host));
      const installed = await site.run(
        host,
        'sh',
        shell(`sh ${output}/peer-${host - 10}/install.sh`, 'rw'),
      );
      assert.match(
        installed,
        /systemctl reload-or-restart sailring\n.*systemctl reload-or-restart keepalived/su,
      );
      site.start(host, 'sipp', [
        '-sn',
        'uas',
        '-aa',
        ...tolerant,
        '-i',
        `192.0.2.${host}`,
        '-p',
        '5062',
        '-nostdin',
      ]);
      const state = `export STATE_DIRECTORY=/var/lib/${unit('StateDirectory')}`;
      site.start(host, 'sh', shell(`${state}; cd /; exec ${unit('ExecStart')}`));
      site.startKeepalived(
        host,
        readFileSync(join(site.folderOf(host), 'etc/keepalived/keepalived.conf'), 'utf8'),
      );
    }),
  );

  await t.test('HAProxy sees all peers up', async () => {
    const stats = '\nlisten stats\n    mode http\n    bind 127.0.0.1:9000\n    stats uri /\n';
    const file = site.write('router', 'haproxy.cfg', read('haproxy.cfg') + stats);
    site.start('router', findTool('haproxy')!, ['-db', '-f', file]);
    await site.until('three checks have passed', async () => {
      const csv = await site
        .run('router', 'curl', ['-s', '--noproxy', '*', 'http://127.0.0.1:9000/;csv'])
        .catch(() => '');
      return csv.match(/^sip,peer-\d,.*,UP,.*,L7OK,200,/gmu)?.length === 3;
    });
  });

  await t.test('calls pass through the floating address', async () => {
    assert.equal(await site.holderOf('192.0.2.10'), await site.holderOf('192.0.2.20'));
    // SIPp's built-in scenarios ignore Record-Route, so the ring must not change between an INVITE and its BYE.
    for (const host of hosts)
      await site.until(`host ${host} has all peers on its ring`, async () => {
        const { ring } = JSON.parse(await get(`192.0.2.${host}:7948/status`)) as {
          ring: { members: unknown[] };
        };
        return ring.members.length === hosts.length;
      });
    const calls = [
      '-sn',
      'uac',
      ...tolerant,
      '-i',
      '203.0.113.2',
      '-m',
      '9',
      '-nostdin',
      '-timeout',
      '60',
      '-timeout_error',
      '192.0.2.10',
    ];
    await site.run('outside', 'sipp', calls);
  });

  await t.test('call records with a relative path reach /var/log/sailring', async () => {
    const files = hosts.map((host) => join(site.folderOf(host), 'log/sailring/records-calls.log'));
    await site.until('a peer has written a record', () =>
      Promise.resolve(
        files.some((file) => existsSync(file) && readFileSync(file, 'utf8').includes('"callId"')),
      ),
    );
    const again = `sh ${output}/peer-1/install.sh >/dev/null; cd /etc/sailring/records; ls; readlink calls.log`;
    assert.equal(
      await site.run(11, 'sh', shell(again, 'rw')),
      'calls.log\n/var/log/sailring/records-calls.log\n',
    );
  });

  await t.test('ExecReload and commands without options reach the admin server', async () => {
    const printed = await site.run(12, 'sh', shell(`${unit('ExecReload')}; sailring status`));
    assert.match(printed, /^nothing has changed\n.*peer-3/su);
  });

  await t.test(
    'the peer keeps its state in /var/lib, and its user can read but not change its keys',
    async () => {
      assert.notDeepEqual(readdirSync(join(site.folderOf(11), 'lib/sailring')), []);
      const asUser = `setpriv --reuid ${unit('User')} --regid ${unit('User')} --clear-groups`;
      const check = `for file in /etc/sailring/*; do ${asUser} test -r $file -a ! -w $file; done; stat -c %a /etc/sailring/link.key`;
      assert.equal(await site.run(11, 'sh', shell(check, 'rw')), '640\n');
    },
  );

  await t.test('Prometheus accepts its files, and its token opens every target', async () => {
    await site.run('router', 'promtool', ['check', 'config', join(output, 'prometheus.yml')]);
    const targets = read('prometheus.yml').match(/[\d.]+:7948/gu) ?? [];
    assert.equal(targets.length, hosts.length);
    for (const target of targets) assert.match(await get(`${target}/metrics`), /^sailring_/mu);
  });

  await t.test('systemd accepts the unit', async (step) => {
    const path = await site.run(11, 'sh', ['-c', 'command -v systemd-analyze || true']);
    if (path === '') {
      step.skip('systemd-analyze is not installed (Debian package systemd)');
      return;
    }
    const verify = `mount --bind ../bin /usr/local/sbin; systemd-analyze verify ${output}/peer-1/sailring.service 2>&1`;
    assert.doesNotMatch(await site.run(11, 'sh', ['-ec', verify]), /sailring/u);
  });
});
