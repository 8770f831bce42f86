import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { requireAsterisk } from '../support/asterisk.ts';
import { callRound, connect } from '../support/busy-office.ts';
import {
  edit,
  installOffice,
  newCertificate,
  numbers,
  overviewAt,
  type Office,
} from '../support/installed-office.ts';
import { ManualPage } from '../support/manual-page.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import type { OperatedSite } from '../support/operated-site.ts';
import { requireTool } from '../support/tools.ts';

/*
 * Installs the Asterisk site as its guide says, and runs the commands of docs/operate/runbook.md and
 * examples/asterisk/runbook.md against it while phones register and call. To save time, the quiet period of a drain is
 * 1 s, and the phones register every few seconds. `containers/module-deployment.test.ts` runs the commands for a module.
 */

const general = new ManualPage('operate/runbook.md');
const ofAsterisk = new ManualPage('../examples/asterisk/runbook.md').commandsByHeading();
const runbook = general.commandsByHeading().set('Restart a peer', [general.commands('handover')]);
for (const [heading, blocks] of ofAsterisk)
  if (blocks.length > 0) runbook.set(`Asterisk: ${heading}`, blocks);
const unusedSections = new Set(runbook.keys());
const mailboxes = '/var/spool/asterisk/voicemail/default';

const operations: Record<string, (office: Office, t: TestContext) => Promise<void>> = {
  'reboot the holder of the floating addresses': async (office) => {
    const host = await holder(office);
    await withCalls(office, steps(host, 'Drain a host', 'Reboot a host'), host);
    assert.equal(starts(office, host), 2);
  },

  'upgrade the holder of the floating addresses': async (office) => {
    const host = await holder(office);
    const before = starts(office, host);
    await office.site.run('tar -C .. -czf sailring.tgz package');
    await withCalls(office, steps(host, 'Upgrade Sailring', 'Restart a peer'), host);
    assert.equal(starts(office, host), before + 1);
  },

  'add a host': async (office) => {
    await office.site.install(14);
    office.hosts.add(14);
    await withCalls(office, steps(14, 'Add a host'));
    // A user who has just been in a call stays on that host, so the phones only register.
    await office.site.network.until('a phone has moved to the new host', async () => {
      for (const phone of office.phones) assert.equal(await phone.register(), 200);
      return (await registeredAt(office, 14)).length > 0;
    });
  },

  'remove a host, and move a mailbox': async (office) => {
    const { site, hosts } = office;
    await leaveMessage(site, 14, 'alice');
    const variables = 'user=alice from=192.0.2.14 to=192.0.2.12\n';
    const commands = steps(
      14,
      'Drain a host',
      'Asterisk: Move a mailbox',
      'Remove a host',
      'Asterisk: Remove a host',
    );
    hosts.delete(14);
    await withCalls(office, variables + commands, 14);
    await assertMessage(site, 12, 'alice');
  },

  'change the rules': async (office) => {
    const rule = '<request-uri><match prefix="echo-">^sips?:(7[0-9][0-9])@</match></request-uri>';
    edit(office.site, 'site/rules.xml', (text) => text.replace('<sip-rules>', `$&${rule}`));
    await withCalls(office, steps(11, 'Change the rules'));
    for (const host of office.hosts)
      assert.match(await office.site.ssh(host, 'cat /etc/sailring/rules.xml'), /echo-/u);
  },

  'change other settings': async (office) => {
    edit(office.site, 'site/peer.yaml', (text) => `${text}callsMax: 321\n`);
    await withCalls(office, steps(11, 'Change other settings'));
    for (const host of office.hosts) assert.match(office.site.log(host, 'sailring'), /callsMax/u);
  },

  'renew the certificates': async (office) => {
    const { site, hosts } = office;
    const linkCertificate = (): Promise<string> => site.ssh(11, 'cat /etc/sailring/link.pem');
    const before = await linkCertificate();
    const fingerprint = await newCertificate(site);
    await withCalls(office, steps(11, 'Renew the certificates'));
    assert.notEqual(await linkCertificate(), before);
    for (const host of hosts) {
      const show = `openssl s_client -connect 192.0.2.${host}:5061 </dev/null | openssl x509 -noout -fingerprint -sha256`;
      await site.network.until(`host ${host} presents the new certificate`, async () =>
        (await site.run(show)).includes(fingerprint),
      );
    }
  },

  'back up, and restore the workstation': async (office) => {
    for (const host of office.hosts) await leaveMessage(office.site, host, 'bob');
    const loss = 'rm -r site sailring-cluster cert.pem key.pem\n';
    const backUp = steps(11, 'Back up', 'Asterisk: Back up');
    const restore = steps(11, 'Restore the workstation', 'Asterisk: Restore the workstation');
    await withCalls(office, backUp + loss + restore);
  },

  'restore the holder of the floating addresses after a power loss': async (office, t) => {
    const { site, phones } = office;
    const host = await holder(office);
    const others = [...office.hosts].filter((other) => other !== host);
    const homes = await Promise.all(phones.map(({ user }) => homeOf(office, user, host)));
    const survivors = phones.filter((_, at) => homes[at] !== host);
    const hangUp = await connect(survivors[0]!, survivors[1]!);
    const qualifying = qualifyAll(office, others);
    site.cutPower(host);
    await qualifying;
    await site.network.holderOf('192.0.2.10', host);
    await hangUp();
    // A REGISTER would hide a contact that Asterisk has marked as unavailable.
    for (const [at, callee] of survivors.entries())
      await (
        await connect(survivors.at(at - 1)!, callee)
      )();
    t.diagnostic(`${survivors.length} phones of the other hosts stayed reachable`);

    for (const phone of phones) assert.equal(await phone.register(), 200);
    site.network.bootHost(host);
    await site.install(host);
    await withCalls(office, steps(host, 'Asterisk: Restore a host', 'Restore a host'));
    await assertMessage(site, host, 'bob');
  },
};

it('The runbook loses no call', async (t) => {
  if (!requireAsterisk(t) || !requireNamespaces(t)) return;
  if (!(['curl', 'keepalived', 'openssl'] as const).every((name) => requireTool(name, t))) return;
  const office = await installOffice(t);
  for (const [name, operate] of Object.entries(operations)) {
    const outcome = { hasPassed: false };
    await t.test(name, async (subtest) => {
      assert.deepEqual(await alarmsDuring(office, operate(office, subtest)), []);
      await checkSite(office);
      outcome.hasPassed = true;
    });
    // The later operations need a healthy site.
    if (!outcome.hasPassed) {
      for (const host of office.hosts)
        for (const unit of ['sailring', 'asterisk', 'keepalived'] as const)
          t.diagnostic(`${unit} on host ${host}:\n${office.site.log(host, unit).slice(-2_000)}`);
      return;
    }
  }
  assert.deepEqual([...unusedSections], []);
});

/** Returns the alarms about ports, keepalived, gossip and disks that any host raises until an operation ends. */
async function alarmsDuring(office: Office, operation: Promise<void>): Promise<string[]> {
  const alarms = new Set<string>();
  let isOver = false;
  const watch = async (): Promise<boolean> => {
    for (const host of office.hosts) {
      for (const { kind, text } of (await overviewAt(office, host))?.problems ?? [])
        if (
          kind === 'path' ||
          /keepalived is not|no gossip|cannot write|settings of .* differ/u.test(text)
        )
          alarms.add(text);
    }
    await pause(1_000);
    return isOver;
  };
  const watching = office.site.network.until('the operation ends', watch, Infinity);
  await operation.finally(() => (isOver = true));
  await watching;
  return [...alarms];
}

/** Returns the commands of these sections of the runbook, for one host. */
function steps(host: number, ...headings: readonly string[]): string {
  const preparation = commandsOf(['Prepare your shell', 'Asterisk: Prepare your shell']);
  return `${preparation}name=peer-${host - 10} host=192.0.2.${host}\n${commandsOf(headings)}`;
}

function commandsOf(headings: readonly string[]): string {
  const blocks = headings.flatMap((heading) => {
    unusedSections.delete(heading);
    return runbook.get(heading) ?? assert.fail(`the runbook has no section "${heading}"`);
  });
  return blocks.join('');
}

/**
 * Runs commands while each phone is in one long call, and makes short calls all the time.
 *
 * @param leaving the host whose calls the commands must wait for; the long calls end while they wait
 */
async function withCalls(office: Office, commands: string, leaving?: number): Promise<void> {
  const { site, phones } = office;
  const longCalls: (() => Promise<void>)[] = [];
  for (const [at, phone] of phones.entries())
    longCalls.push(await connect(phone, phones.at(at - 1)!));
  const hangUp = (): Promise<unknown> => Promise.all(longCalls.splice(0).map((end) => end()));
  const state = { isRunning: true };
  const call = async (): Promise<void> => {
    if (leaving !== undefined) {
      while (state.isRunning && (await isReady(site, leaving))) await callRound(phones);
      for (let round = 0; round < 2; round++) await callRound(phones);
      assert.ok(state.isRunning, 'the commands did not wait for the calls');
      await hangUp();
    }
    while (state.isRunning) await callRound(phones);
    await callRound(phones);
    await hangUp();
  };
  await Promise.all([site.run(commands).finally(() => (state.isRunning = false)), call()]);
}

async function isReady(site: OperatedSite, host: number): Promise<boolean> {
  const args = ['-fs', '--noproxy', '*', `http://192.0.2.${host}:7948/readyz`];
  return site.network.run('router', 'curl', args).then(
    () => true,
    () => false,
  );
}

/** Waits until the runbook's check shows a healthy site. */
async function checkSite({ site, hosts }: Office): Promise<void> {
  const healthy = `${hosts.size} of ${hosts.size} instances up; no problems`;
  await site.network.until(
    `the status is "${healthy}"`,
    async () => (await site.run(steps(11, 'Check the site')).catch(() => '')).includes(healthy),
    60_000,
  );
}

function holder({ site }: Office): Promise<number> {
  return site.network.holderOf('192.0.2.10');
}

function starts({ site }: Office, host: number): number {
  return site.log(host, 'sailring').match(/^sailring \S+ ready/gmu)?.length ?? 0;
}

async function registeredAt({ site }: Office, host: number): Promise<string[]> {
  const contacts = await site.ssh(host, 'asterisk -rx "pjsip show contacts"');
  return [...numbers.keys()].filter((user) => contacts.includes(` ${user}/`));
}

async function homeOf({ site }: Office, user: string, asked: number): Promise<number> {
  const token = readFileSync(
    join(site.workstation, 'sailring-cluster/sailring-token'),
    'utf8',
  ).trim();
  const url = `http://192.0.2.${asked}:7948/locate?key=${user}`;
  const args = ['-fs', '--noproxy', '*', '-H', `Authorization: Bearer ${token}`, url];
  const { instance } = JSON.parse(await site.network.run('router', 'curl', args)) as {
    instance: string;
  };
  return 10 + Number(instance.replace('peer-', ''));
}

/** Makes these Asterisks qualify all phones now. */
async function qualifyAll(office: Office, hosts: readonly number[]): Promise<void> {
  const qualify = `for user in ${[...numbers.keys()].join(' ')}; do asterisk -rx "pjsip qualify $user"; done`;
  await Promise.all(hosts.map((host) => office.site.ssh(host, qualify)));
}

async function leaveMessage(site: OperatedSite, host: number, user: string): Promise<void> {
  const inbox = `${mailboxes}/${user}/INBOX`;
  await site.ssh(
    host,
    `mkdir -p ${inbox}; echo "[message]" >${inbox}/msg0000.txt; chown -R asterisk ${mailboxes}`,
  );
}

async function assertMessage(site: OperatedSite, host: number, user: string): Promise<void> {
  const users = await site.ssh(host, 'asterisk -rx "voicemail show users"');
  assert.match(users, new RegExp(`^default +${user} .* 1$`, 'mu'));
}
