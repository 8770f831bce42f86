import assert from 'node:assert/strict';
import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { rulesDigest } from '../../src/host/io/rules/index.ts';
import { Certificates, withoutOpenssl } from '../host/io/accept/certificates.ts';
import { section } from '../protocol/dcr/request.ts';
import { temporaryTree } from '../support/file-tree.ts';
import { editPeerFile, endPeerProcess, startPeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';
import { Child } from './child.ts';
import { run, type Outcome } from './recorded-output.ts';

const anyPort = '{ port: 0 }';
const secret = 'a-secret-that-nobody-may-see';
const rule = (name: string): string =>
  section('sip', `<header name="${name}" return="request.${name}"><exist/></header>`);

/** A running peer whose files can be written anew. */
class Given {
  readonly file: string;
  readonly child: Child;
  #admin = '';
  readonly #folder = mkdtempSync(join(tmpdir(), 'sailring-reload-'));

  constructor(t: TestContext, more = '') {
    this.file = join(this.#folder, 'peer.yaml');
    this.rules(rule('Room'));
    this.write(more);
    this.child = new Child(t, ['start', '--json', '-c', this.file]);
    t.after(() => {
      rmSync(this.#folder, { recursive: true });
    });
  }

  async ready(): Promise<void> {
    const line = await this.child.firstLine;
    this.#admin = (JSON.parse(line ?? this.child.err) as { admin: string }).admin;
  }

  write(more: string): void {
    writeFileSync(
      this.file,
      `name: peer-1
gossip: { listen: ${anyPort} }
link: { listen: ${anyPort} }
admin: { listen: ${anyPort} }
sip: { listeners: [{ transport: udp, port: 0 }], internal: ${anyPort} }
stamps: { keys: [{ id: a, secret: ${secret} }] }
rules: { file: rules.xml }
application: { kind: embedded, module: demo }
${more}
`,
    );
  }

  rules(text: string): void {
    writeFileSync(join(this.#folder, 'rules.xml'), text);
  }

  ask(...args: string[]): Promise<Outcome> {
    return run([...args, '--admin', this.#admin]);
  }

  async weight(): Promise<number | undefined> {
    const { members } = await this.json('/status');
    return (members as { weight: number }[])[0]?.weight;
  }

  async json(path: string): Promise<Record<string, unknown>> {
    const answer = await fetch(`http://${this.#admin}${path}`);
    return (await answer.json()) as Record<string, unknown>;
  }
}

describe('sailring handover', () => {
  it('fails with the reason if the peer has no server to hand over', async (t) => {
    const given = new Given(t);
    await given.ready();
    const { exitCode, err } = await given.ask('handover');
    assert.equal(exitCode, 1);
    assert.match(err, /no handover is possible, because this peer has no server of its own/);
    assert.equal((await given.json('/status'))['state'], 'ready');
  });
});

describe('a key that needs a restart', () => {
  it('is a warning in the status until the file is changed back, even without a reload', async (t) => {
    const given = new Given(t);
    await given.ready();
    given.write('log: { calls: calls.log }');
    assert.equal((await given.ask('reload')).out, 'needs a restart: log.calls\n');
    const { out, exitCode } = await given.ask('status', '--check');
    assert.match(out, /WARNING.*peer-1 must be restarted to apply log\.calls/u);
    assert.notEqual(exitCode, 0);
    given.write('');
    await asked(async () => (await given.ask('status', '--check')).exitCode === 0);
  });
});

describe('a reload that removes admin.token', () => {
  it('is refused while the admin server listens beyond loopback, and the token stays in force', async (t) => {
    const listen = { address: '0.0.0.0', port: 0 };
    const sections = { application: { kind: 'embedded', module: 'demo' }, log: { level: 'fatal' } };
    const peer = await startPeerProcess(t, 'peer-1', {
      ...sections,
      admin: { listen, token: secret },
    });
    const admin = `http://${peer.admin.replace('0.0.0.0', '127.0.0.1')}`;
    const headers = { authorization: `Bearer ${secret}` };
    // This file is valid, but its new address would apply only after a restart.
    await editPeerFile(peer, { admin: { listen: { ...listen, address: '127.0.0.1' } } });

    const response = await fetch(`${admin}/reload`, { method: 'POST', headers });
    assert.match(await response.text(), /admin\.token is missing, but .* listens on 0\.0\.0\.0;/u);
    assert.equal(response.status, 422);
    assert.equal((await fetch(`${admin}/status`)).status, 401);
    assert.equal((await fetch(`${admin}/status`, { headers })).status, 200);
  });
});

describe('a configuration that is read again', () => {
  it('is in force by SIGHUP or command, as far as it can be, and not at all with a fault', async (t) => {
    const given = new Given(t);
    await given.ready();
    assert.equal((await given.ask('reload')).out, 'nothing has changed\n');

    given.write(
      'weight: 3\nlog: { level: debug }\nhttp: { traceparent: false }\nhep: { address: 127.0.0.1 }',
    );
    given.rules(rule('Team'));
    given.child.process.kill('SIGHUP');
    await given.child.complains(/"needsRestart":\["http\.traceparent"\].*some changes need/u);
    assert.match(
      given.child.err,
      /"changed":\["hep\.address","hep\.captureId","log\.level","rules\.file","weight"\]/u,
    );
    assert.equal(await given.weight(), 3);
    const { digest } = await given.json('/rules');
    assert.ok(rulesDigest(Buffer.from(rule('Team'))).startsWith(String(digest)));
    assert.equal((await given.ask('log')).out, 'log level: debug\n');
    // It is told until the restart.
    assert.equal((await given.ask('reload')).out, 'needs a restart: http.traceparent\n');

    given.write('weight: 4\nwieght: 5');
    const refused = await given.ask('reload');
    const fault = `${given.file}:10:1: error: unknown key "wieght"; did you mean "weight"?`;
    assert.equal(refused.exitCode, 1);
    assert.ok(refused.err.endsWith(`the previous one stays in effect\n${fault}\n`), refused.err);
    given.write('weight: 4');
    given.rules('<broken');
    given.child.process.kill('SIGHUP');
    await given.child.complains(/rules\.xml:1:\d+: error: .*configuration reload failed/u);
    const shown = await given.ask('config');
    assert.match(shown.out, /^# http\.traceparent has changed in the file;.*^weight: 3$/msu);
    assert.doesNotMatch(shown.out + given.child.err, new RegExp(secret, 'u'));

    // What operators decided for the cluster goes before the file.
    given.rules(rule('Team'));
    assert.equal((await given.ask('instance', 'weight', 'peer-1', '7')).exitCode, 0);
    assert.equal((await given.ask('log', 'error')).out, 'log level: error\n');
    const { out, exitCode } = await given.ask('reload');
    assert.equal(exitCode, 1);
    assert.match(
      out,
      /^applied: hep\.address, hep\.captureId, log\.level\nnot applied: weight has a runtime override; .* instance weight NAME default\n$/u,
    );
    assert.equal(await given.weight(), 7);
    assert.equal((await given.ask('reload')).exitCode, 1);
    // An edit that adopts the override is in force.
    given.write('weight: 7');
    assert.equal((await given.ask('reload')).exitCode, 0);

    given.child.process.kill('SIGTERM');
    await given.child.complains(/"reason":"SIGTERM"/u);
  });

  it(
    'is taken though the certificate of a listener has ended',
    { skip: withoutOpenssl },
    async (t) => {
      const made = new Certificates();
      t.after(() => {
        made.remove();
      });
      made.authority('ours');
      const [ended, other] = ['ended', 'other'].map((name) =>
        made.issue(name, 'ours', 'DNS:example.com', { days: 0 }),
      );
      const https = (certificate = '', key = ''): string =>
        `http: { listeners: [{ address: 127.0.0.1, port: 0, tls: { certificate: ${certificate}, key: ${key} } }] }`;
      const given = new Given(t, https(ended!.certificate, ended!.key));
      await given.ready();
      given.write(`${https(ended!.certificate, ended!.key)}\nweight: 3`);
      const { out } = await given.ask('reload');
      assert.match(
        out,
        /^applied: weight\n.*:9:\d+: warning: the certificate in .* expired on .*; renew it\n$/u,
      );
      given.write(`${https(ended!.certificate, other!.key)}\nweight: 4`);
      assert.match(
        (await given.ask('reload')).err,
        /:9:\d+: error: the key in .* does not belong/u,
      );
      assert.equal(await given.weight(), 3);
      given.write(`${https(ended!.certificate, ended!.key)}\nweight: 3`);
      copyFileSync(other!.certificate, ended!.certificate);
      copyFileSync(other!.key, ended!.key);
      assert.match((await given.ask('reload')).out, /^applied: http\.listeners\n/u);
    },
  );
});

it('reports a new version of the module without an alarm, until the edit is undone', async (t) => {
  const folder = temporaryTree(t, {
    'app.mjs': 'import "./part.mjs"; export const createApplication = () => ({});',
    'part.mjs': '1',
  });
  const application = { kind: 'embedded', module: join(folder, 'app.mjs'), store: 'memory' };
  const peer = await startPeerProcess(t, 'peer-1', { application });
  const printed = async (...args: string[]): Promise<string> =>
    (await run([...args, '--admin', peer.admin])).out;
  writeFileSync(join(folder, 'part.mjs'), '2');
  assert.match(await printed('reload'), /^needs a restart: application\.module$/mu);
  assert.match(await printed('status', '--check'), /^OK: .*has changed on disk at peer-1/su);
  writeFileSync(join(folder, 'part.mjs'), '1');
  assert.match(await printed('reload'), /^nothing has changed/u);
  await endPeerProcess(peer, 'SIGKILL');
});
