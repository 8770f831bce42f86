import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { type Config, loadConfig } from '../../src/host/config/index.ts';
import { ManualPage } from '../support/manual-page.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-init-layouts-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const hosts = 'a=192.0.2.11 b=192.0.2.12';
const floating = `${hosts} --floating 192.0.2.10 --floating-internal 192.0.2.20`;
const sidecars = `${floating} --sip-server self:5062`;
const listOf = (...numbers: number[]): string =>
  `instances:\n  list:\n${numbers.map((n) => `    - { name: fs-${n}, sip: '192.0.2.2${n}:5080' }\n`).join('')}`;

class Site {
  readonly #output = mkdtempSync(join(folder, 'site-'));

  /** Returns all that the command prints, with `.` for the output folder. */
  async init(line: string, settings?: string): Promise<string> {
    const file = `${this.#output}.yaml`;
    if (settings !== undefined) writeFileSync(file, settings);
    const args = [...(line.match(/\S+/gu) ?? []), ...(settings ? ['--settings', file] : [])];
    const { out, err } = await run(['init', '-o', this.#output, ...args]);
    return (err + out).replaceAll(this.#output, '.');
  }

  edit(host: string, from: RegExp, to: string, name = 'peer.yaml'): void {
    const file = join(this.#output, host, name);
    writeFileSync(file, readFileSync(file, 'utf8').replace(from, to));
  }

  config(host: string): Config {
    const result = loadConfig(join(this.#output, host, 'peer.yaml'));
    assert.ok(result.ok);
    return result.config;
  }
}

describe('sailring init and the address that servers see', () => {
  const sprayed = `${hosts} --public 198.51.100.10`;

  it('asks to admit the floating address at the servers', async () => {
    const site = new Site();
    assert.match(await site.init(sidecars), /also admit requests from:\n {2}192\.0\.2\.20\n/u);
  });

  it('asks for an inner address behind a sprayer, and uses it without keepalived', async () => {
    const site = new Site();
    assert.match(await site.init(sprayed, listOf(1)), /are lost; .* add --sprayer-internal/u);
    const printed = await site.init('--sprayer-internal 192.0.2.20 --overwrite');
    assert.match(printed, /forward 5070\/tcp 5070\/udp of 192\.0\.2\.20 /u);
    assert.doesNotMatch(printed, /keepalived|VRRP|are lost/u);
    const expected = { public: [], internal: '192.0.2.20:5070' };
    assert.deepEqual(site.config('b').sip.floating, expected);
  });

  it('rejects an inner address that cannot work', async () => {
    for (const [options, address, expected] of [
      [sprayed, '192.0.2.20:5070', /not an IP address/u],
      [sprayed, '192.0.2.11', /cannot use/u],
      [sprayed, '2001:db8::20', /cannot use/u],
      [floating, '192.0.2.30', /pass only one/u],
      [`${sprayed} --sip-server self:5062`, '192.0.2.20', /only for remote SIP servers/u],
    ] as const)
      assert.match(
        await new Site().init(`${options} --sprayer-internal ${address}`, listOf(1)),
        expected,
      );
  });

  it('advises once against a server that other peers cannot reach', async () => {
    const site = new Site();
    assert.match(await site.init(`${sprayed} --sip-server 5062`), /pass --sip-server self:5062/u);
    assert.doesNotMatch(await site.init(''), /note:/u);
  });
});

describe('sailring init with sidecar servers and no floating address', () => {
  for (const [server, proxy] of [
    ['self', '192.0.2.12'],
    ['127.0.0.1', '127.0.0.1'],
  ])
    it(`names ${proxy} as the outbound proxy of a server on ${server}`, async () => {
      const printed = await new Site().init(
        `${hosts} --public 192.0.2.1 --sip-server ${server}:5062`,
      );
      assert.equal(
        /outbound proxy.*\n.* on a\n {2}(.*) on b\n/u.exec(printed)?.[1],
        `${proxy}:5070`,
      );
    });
});

describe('sailring init with the servers in --settings', () => {
  it('writes the balancers of docs/deploy/remote-servers.md', async () => {
    const [page, site] = [new ManualPage('deploy/remote-servers.md'), new Site()];
    const [, line] = /^sailring init (.*?)--settings servers\.yaml/su.exec(
      page.commands('sailring init lb-1'),
    )!;
    const printed = await site.init(line!.replace('\\', ''), page.file('servers.yaml'));
    assert.doesNotMatch(printed, /warning/u);
    assert.match(printed, /to all peers:\n {2}192\.0\.2\.21: 5080\/udp 5080\/tcp 8080\/tcp\n/u);
    const { application, sip, link } = site.config('lb-2');
    assert.equal(application.kind, 'none');
    assert.equal(sip.internal.advertise, '192.0.2.12:5070');
    assert.equal(sip.floating?.internal, '192.0.2.20:5070');
    assert.ok(link.tls);
  });

  for (const [settings, expected] of [
    [listOf(1), [true, false]],
    ["instances: { list: [{ name: w, http: '192.0.2.21:80' }] }", [false, true]],
    ['instances: { dns: { name: _sip._udp.example.com, type: srv } }', [true, false]],
    ['instances: { dns: { name: _http._tcp.example.com, type: srv } }', [false, true]],
    ['instances: { dns: { name: example.com, type: address, httpPort: 80 } }', [false, true]],
    ['instances: { register: { from: [192.0.2.0/24] } }', [true, true]],
    ['application: { kind: embedded, module: demo }', [true, true]],
  ] as const)
    it(`listens for the protocols of ${JSON.stringify(settings)}`, async () => {
      const site = new Site();
      assert.doesNotMatch(
        await site.init(`${hosts} --public sip.example.com`, settings),
        /warning/u,
      );
      const { sip, http } = site.config('a');
      assert.deepEqual([sip.listeners.length > 0, http.listeners.length > 0], expected);
    });

  it('warns of a rule file that only the settings name', async () => {
    const printed = await new Site().init(sidecars, 'rules: { file: rules.xml }');
    assert.match(printed, /names rules\.xml, which init does not write/u);
  });

  it('warns once if instances names no source of servers', async () => {
    const warning = /warning: instances names no server.*instances\.list/u;
    const site = new Site();
    assert.match(await site.init(floating, 'instances: { list: [] }'), warning);
    assert.doesNotMatch(await site.init(''), warning);
    assert.doesNotMatch(await new Site().init(sidecars, 'instances: { list: [] }'), warning);
  });

  it('warns when an option for one protocol removes the server of the other', async () => {
    const site = new Site();
    await site.init(`${hosts} --public a.example --sip-server 5062`);
    const printed = await site.init('--http-server 8081 --overwrite');
    assert.match(printed, /warning: .* no longer has .*127\.0\.0\.1:5062.*--sip-server/u);
    const both = await site.init('--sip-server 5062 --http-server 8081 --overwrite');
    assert.doesNotMatch(both, /no longer/u);
  });

  it("names a restart for the health checks of a sidecar's own pool", async () => {
    const site = new Site();
    await site.init(sidecars, 'pools: { default: {} }');
    const printed = await site.init(
      '--overwrite',
      'pools: { default: { health: { probeUp: true } } }',
    );
    assert.match(printed, /restart these peers.*\n.*: pools\.default\n/u);
  });

  it('keeps the layout when hosts and servers come and go', async () => {
    const site = new Site();
    const serversOf = (host: string): unknown => {
      assert.equal(site.config(host).application.kind, 'none');
      return site.config(host).instances.list.map(({ name }) => name);
    };
    await site.init(floating, listOf(1, 2));
    await site.init('c=192.0.2.13');
    assert.deepEqual(serversOf('c'), ['fs-1', 'fs-2']);
    const printed = await site.init('--overwrite', listOf(2, 3));
    assert.match(printed, /to all peers:\n {2}192\.0\.2\.23: 5080\/udp 5080\/tcp\n\n/u);
    await site.init('--remove a');
    for (const host of ['b', 'c']) assert.deepEqual(serversOf(host), ['fs-2', 'fs-3']);
  });

  it('keeps the sidecars of a site that gets remote servers', async () => {
    const site = new Site();
    await site.init(sidecars);
    await site.init('--overwrite', listOf(1));
    assert.equal(site.config('a').application.kind, 'upstream');
  });

  for (const [line, settings, error] of [
    ['--demo', undefined, /has the servers of --settings, but you passed --demo/u],
    ['', listOf(2), /add --overwrite/u],
    ['--overwrite', 'processes: 2', /names no servers/u],
    ['--overwrite', 'instances:\n\tlist: []', /not valid YAML in line 2/u],
    ['--overwrite', 'instances: { list: [{ name: x }] }', /x has no address/u],
    ['--overwrite', "instances: { list: [{ name: w, http: 'w:80' }] }", /has none/u],
  ] as const)
    it(`reports ${error.source}`, async () => {
      const site = new Site();
      await site.init(floating, listOf(1));
      assert.match(await site.init(line, settings), error);
      assert.equal(site.config('a').instances.list[0]?.name, 'fs-1');
    });
});

describe('The firewall openings that sailring init prints', () => {
  for (const [line, settings, expected] of [
    [sidecars, undefined, /other hosts: .* 5062\/udp 5062\/tcp VRRP \(IP protocol 112\)\n/u],
    [`${hosts} --floating 192.0.2.10 --http-server 81`, undefined, /7947\/tcp VRRP/u],
    [`${hosts} --public a.example --sip-server 5062`, undefined, /other hosts: .* 7947\/tcp\n/u],
    [`${hosts} --http-server 192.0.2.30:81`, undefined, /all peers:\n {2}192\.0\.2\.30: 81\/tcp/u],
    [
      `${sidecars} --rtpengine`,
      undefined,
      /clients: .*30000-39999\/udp\n.*\n.*hosts: .*2223\/udp/u,
    ],
    [sidecars, 'application: { sip: { transport: tcp } }', /7947\/tcp 5062\/tcp VRRP/u],
    [`${hosts} --http-server self:81`, undefined, /other hosts: .* 81\/tcp\n/u],
    [sidecars, 'processes: auto', /second worker process.*8046\/udp/u],
  ] as const)
    it(`match ${expected.source}`, async () => {
      assert.match(await new Site().init(line, settings), expected);
    });
});

describe('sailring init and the audio of a module', () => {
  const line = `${hosts} --public 198.51.100.10`;
  const moduleWith = (audio: string): string =>
    `application: { kind: embedded, module: app.mjs, store: memory${audio} }`;
  const withAddress = (address: string): string =>
    `application: { audio: { ports: 4000-4999, address: ${address} } }`;
  const audioOf = (site: Site, host: string): unknown => site.config(host).application.audio;

  it('writes no key unless asked, and names the ports', async () => {
    const site = new Site();
    assert.match(await site.init(`${line} --demo`), /to clients: 22000-25999\/udp/u);
    assert.equal(audioOf(site, 'a'), undefined);
    const printed = await new Site().init(line, moduleWith(''));
    assert.match(printed, /to clients, if the module uses audio: 22000-25999\/udp/u);
    assert.doesNotMatch(await new Site().init(sidecars), /22000/u);
  });

  it('gives each host its own address, and all the range', async () => {
    const site = new Site();
    const settings = withAddress('{ a: 203.0.113.1, b: 203.0.113.2 }');
    const printed = await site.init(`${line} --demo`, settings);
    assert.match(printed, /to clients: 4000-4999\/udp/u);
    assert.doesNotMatch(printed, /warning/u);
    assert.deepEqual(audioOf(site, 'a'), { address: '203.0.113.1', ports: '4000-4999' });
    assert.deepEqual(audioOf(site, 'b'), { address: '203.0.113.2', ports: '4000-4999' });
    assert.match(await site.init('c=192.0.2.13'), /warning: .*does not name c; add its address/u);
    assert.deepEqual(audioOf(site, 'c'), { ports: '4000-4999' });
  });

  for (const [address, error] of [
    ['203.0.113.1', /gives 203\.0\.113\.1 to a, b.*\{ a: ADDRESS, b: ADDRESS \}/u],
    ["{ a: '2001:db8::1', b: '2001:DB8:0::1' }", /gives 2001:db8::1 to a, b/u],
    ['{ a: 203.0.113.1, b: b.example.com }', /of b would be invalid.*not the IP address/u],
  ] as const)
    it(`rejects the address ${address}`, async () => {
      assert.match(await new Site().init(`${line} --demo`, withAddress(address)), error);
    });

  it('takes one address for one host, until a second is added', async () => {
    const site = new Site();
    await site.init('a=192.0.2.11 --public 203.0.113.1 --demo', withAddress('203.0.113.1'));
    assert.deepEqual(audioOf(site, 'a'), { address: '203.0.113.1', ports: '4000-4999' });
    assert.match(await site.init('b=192.0.2.12'), /gives 203\.0\.113\.1 to a, b/u);
    await site.init('b=192.0.2.12 --overwrite', withAddress('{ a: 203.0.113.1, b: 203.0.113.2 }'));
    assert.equal(audioOf(site, 'b').address, '203.0.113.2');
  });

  it('leaves a variable to each host', async () => {
    const site = new Site();
    await site.init(`${line} --demo`, withAddress('{ env: AUDIO_OF_HOST, default: 203.0.113.1 }'));
    assert.equal(audioOf(site, 'b').address, '203.0.113.1');
  });
});

describe('A later run of sailring init', () => {
  it('says that nothing has changed, and repeats no warning about --settings', async () => {
    const site = new Site();
    assert.match(await site.init(`${sidecars} --rtpengine`, 'name: x'), /ignored: name/u);
    for (const line of ['', hosts, '--overwrite'])
      assert.match(
        await site.init(line),
        /^\.: no generated file has changed\nTo apply .* --settings FILE.*\n$/u,
      );
    assert.match(await site.init('--overwrite', 'name: x\ndataDir: y'), /ignored: name, dataDir/u);
  });

  it('prints the steps for a new host, and no other first-time steps', async () => {
    const site = new Site();
    await site.init(sidecars);
    const printed = await site.init('c=192.0.2.13');
    assert.match(
      printed,
      /^a: updated peer\.yaml, keepalived\.conf$|^\.\/a: updated peer\.yaml, keepalived\.conf$/mu,
    );
    assert.match(
      printed,
      /firewall of c:\n.*VRRP.*other hosts and of your servers:\n {2}192\.0\.2\.13\n.*prometheus\.yml/su,
    );
    assert.doesNotMatch(printed, /outbound proxy|Dashboard|alerts\.yaml|ca\.key|expire/u);
  });

  it('names the changed keys that a reload cannot apply', async () => {
    const site = new Site();
    assert.doesNotMatch(await site.init(sidecars), /restart/iu);
    assert.doesNotMatch(await site.init('c=192.0.2.13'), /restart/iu);
    assert.doesNotMatch(await site.init('--overwrite', 'log: { level: debug }'), /restart/iu);
    assert.match(
      await site.init('--overwrite --sip-server self:5062 --http-server self:81'),
      /restart these peers.*:\n {2}a, b, c: application\.http, http\.listeners\n/u,
    );
  });

  it('asks for a restart for the first remote server beside a module, but not for the second', async () => {
    const [site, module] = [new Site(), 'application: { kind: embedded, module: demo }\n'];
    await site.init(`${hosts} --public sip.example.com`, module);
    assert.match(await site.init('--overwrite', module + listOf(1)), /a, b: .*instances\.list/u);
    assert.doesNotMatch(await site.init('--overwrite', module + listOf(1, 2)), /restart/u);
  });

  it('prints the port that an edit of peer.yaml has changed', async () => {
    const site = new Site();
    await site.init(sidecars);
    site.edit('b', /port: 5062/u, 'port: 5064');
    assert.match(await site.init(''), /^Open .* of b:\n {2}to the other hosts: .*5064\/udp.*\n$/u);
  });
});

describe("sailring init and a module's store", () => {
  const line = `${hosts} --floating 192.0.2.10`;
  const settings = (store: string): string =>
    `application: { kind: embedded, module: app.mjs${store} }\n`;

  it('needs one that several hosts can share', async () => {
    assert.match(await new Site().init(line, settings('')), /add store: postgres:/u);
    assert.match(await new Site().init(line, settings(', store: s.db')), /cannot share/u);
  });

  it('accepts a URL in a file that the hosts do not have yet, also in a later run', async () => {
    const site = new Site();
    assert.match(await site.init(line, settings(', store: { file: store.url }')), /Copy each/u);
    assert.doesNotMatch(await site.init(''), /application\.store/u);
  });
});
