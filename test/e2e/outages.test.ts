import assert from 'node:assert/strict';
import { it } from 'node:test';
import { requireAsterisk } from '../support/asterisk.ts';
import { callRound } from '../support/busy-office.ts';
import {
  installOffice,
  overviewAt,
  untilHealthy,
  type Office,
} from '../support/installed-office.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { requireTool } from '../support/tools.ts';

/*
 * Breaks one thing at a time on the Asterisk site: each port and each service of each host, and its disk. Within a
 * minute, `sailring status --check` must fail and name the cause. After the repair it must show no problems, and calls
 * must then get through. `SAILRING_FAULT=REGEXP` selects faults by name.
 */

const noticedMsMax = 60_000;

interface Fault {
  readonly name: string;
  readonly begin: (office: Office, host: number) => unknown;
  readonly end: (office: Office, host: number) => unknown;
  /** The problem that names the cause. A fault without one must not affect calls. */
  readonly problem?: (peer: string, address: string) => string;
}

function firewall(name: string, match: string, problem?: Fault['problem']): Fault {
  const chain = `chain in { type filter hook input priority 0; iifname "lo" accept; ${match} drop; }`;
  return {
    name: `the firewall drops ${name}`,
    begin: ({ site }, host) => {
      site.network.nft(host, `table inet wall { ${chain}\n}\n`);
    },
    end: ({ site }, host) => {
      site.network.nft(host, 'delete table inet wall\n');
    },
    ...(problem && { problem }),
  };
}

function port(transport: 'udp' | 'tcp', number: number): Fault {
  const over = transport.toUpperCase();
  return firewall(
    `${over} ${number}`,
    `${transport} dport ${number}`,
    (peer) => `reach(es)? \\S+:${number} on ${peer} over ${over}`,
  );
}

function commands(name: string, begin: string, end: string, problem: Fault['problem']): Fault {
  return {
    name,
    begin: ({ site }, host) => site.ssh(host, begin),
    end: ({ site }, host) => site.ssh(host, end),
    problem: problem!,
  };
}

const crash = (unit: string, problem: Fault['problem']): Fault =>
  commands(
    `${unit} crashes`,
    `kill -KILL $(cat /run/${unit}.main)`,
    `systemctl start ${unit}`,
    problem,
  );

const state = '/var/lib/sailring';

const faults: readonly Fault[] = [
  ...[5060, 5062, 5070].map((number) => port('udp', number)),
  ...[5060, 5061, 443].map((number) => port('tcp', number)),
  firewall('the admin port', 'tcp dport 7948'),
  firewall('the link port', 'tcp dport 7947', (_, address) => `link port ${address}:7947`),
  firewall(
    'gossip',
    'meta l4proto { tcp, udp } th dport 7946',
    // The peer may first warn that it gets no UDP. It then shows as down until the others have probed its ports.
    (peer, address) => `no gossip reaches ${address}:7946: ${peer} is running`,
  ),
  commands(
    'the disk is full',
    `mount -t tmpfs -o size=64k none ${state}; cat /dev/zero >${state}/fill || sailring pin room peer-1 || true`,
    `umount -l ${state}; sailring pin room peer-2`,
    (peer) => `${peer} cannot write (to dataDir )?${state}`,
  ),
  commands(
    'keepalived stops',
    'systemctl stop keepalived',
    'systemctl start keepalived',
    (peer) => `keepalived is not running on ${peer}`,
  ),
  crash('asterisk', (peer) => `instance ${peer} DOWN`),
  crash('sailring', (peer) => `peer ${peer} DOWN`),
  firewall('VRRP', 'ip protocol 112', () => 'on 2 HOSTS'),
];

// The 42 outages take longer than the limit that the runner gives a test.
it('Each outage of the Asterisk site is named', { timeout: 1_800_000 }, async (t) => {
  if (!requireAsterisk(t) || !requireNamespaces(t)) return;
  if (!(['curl', 'keepalived', 'openssl'] as const).every((name) => requireTool(name, t))) return;
  const office = await installOffice(t);
  const selected = new RegExp(process.env['SAILRING_FAULT'] ?? '', 'u');
  for (const fault of faults) {
    for (const host of office.hosts) {
      const holder = await office.site.network.holderOf('192.0.2.10');
      const name = `${fault.name} on ${host}, the ${holder === host ? 'holder' : 'standby'}`;
      if (!selected.test(name)) continue;
      // A host that hears no VRRP takes the addresses. The holder yields to it unless its own priority is higher.
      const takesOver = fault.name.endsWith('VRRP') && host <= holder;
      await t.test(name, async (subtest) => {
        await fault.begin(office, host);
        try {
          if (takesOver && host !== holder)
            await office.site.network.holderOf('192.0.2.10', holder);
          if (takesOver || fault.problem === undefined) await callRound(office.phones);
          else subtest.diagnostic(await named(office, host, fault));
        } finally {
          await fault.end(office, host);
        }
      });
      // Failed calls stay in the status for two minutes.
      await untilHealthy(office, 3 * noticedMsMax);
      for (const phone of office.phones) assert.equal(await phone.register(), 200);
      await untilQualified(office);
      await callRound(office.phones);
    }
  }
});

/** After an outage that exceeds `qualify_timeout`, Asterisk calls a phone only once its next OPTIONS has succeeded. A REGISTER is not enough. */
async function untilQualified({ site, hosts }: Office): Promise<void> {
  const contactsAt = (host: number) => site.ssh(host, 'asterisk -rx "pjsip show contacts"');
  const areAvailable = async (): Promise<boolean> =>
    (await Promise.all([...hosts].map(contactsAt))).every((text) => !text.includes('Unavail'));
  await site.network.until('Asterisk reaches all phones', areAvailable, noticedMsMax);
}

/** Waits until another host names the cause as its first problem, and returns what `status --check` prints there. */
async function named(office: Office, host: number, { problem }: Fault): Promise<string> {
  const asked = host === 12 ? 13 : 12;
  const expected = new RegExp(problem!(`peer-${host - 10}`, `192.0.2.${host}`), 'u');
  const startMs = performance.now();
  let summary: string | undefined;
  const isNamed = async (): Promise<boolean> => {
    ({ summary } = (await overviewAt(office, asked)) ?? {});
    return expected.test(summary ?? '');
  };
  await office.site.network
    .until('the cause is named', isNamed, noticedMsMax)
    .catch(() => assert.fail(`the status is "${summary}" instead of ${expected}`));
  const seconds = Math.round((performance.now() - startMs) / 1_000);
  const output = await office.site.ssh(asked, '! sailring status --check');
  assert.match(output, expected);
  assert.doesNotMatch(output, /on NO HOST|Check the carrier/u);
  return `after ${seconds} s: ${output.split('\n', 1)[0]}`;
}
