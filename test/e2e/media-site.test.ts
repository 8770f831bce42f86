import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { requireAsterisk } from '../support/asterisk.ts';
import { Baresip } from '../support/baresip.ts';
import {
  balancers,
  peerConfig,
  spray,
  startMediaSite,
  type MediaSite,
} from '../support/media-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { requireTool } from '../support/tools.ts';

/** A baresip, or the browser, which answers by itself. */
type Party = Pick<Baresip, 'user' | 'hertz' | 'listensTo' | 'type' | 'dial' | 'output' | 'forget'>;

interface Office extends MediaSite {
  /** Alice uses UDP behind NAT. */
  readonly alice: Baresip;
  /** Bob uses TLS and SRTP behind NAT. */
  readonly bob: Baresip;
  readonly carrier: Baresip;
  readonly browser: Party;
}

const numbers = {
  alice: '201',
  bob: '202',
  browser: '205',
  carrier: '+15550199',
  main: '+15550100',
};
/** This is far below the RTP timeouts of rtpengine and Asterisk, which would hide a lost BYE. */
const timeoutMs = 25_000;

const checks: Record<string, (office: Office) => Promise<void>> = {
  'a trunk calls a phone behind NAT, an SRTP phone calls a browser, and each holds': async (
    office,
  ) => {
    const { alice, bob, carrier, browser } = office;
    await Promise.all([call(carrier, numbers.main, alice), call(bob, numbers.browser, browser)]);
    assert.match(bob.output(), /SRTP is Enabled/);
    await hasSessions(office, 4);
    await Promise.all([eachHolds(office, carrier, alice), eachHolds(office, bob, browser)]);
    await hangUp(office, [carrier, browser]);
  },

  'the same parties call in the other direction, and each holds': async (office) => {
    const { alice, bob, carrier, browser } = office;
    await Promise.all([call(alice, numbers.carrier, carrier), call(browser, numbers.bob, bob)]);
    assert.match(bob.output(), /SRTP is Enabled/);
    await Promise.all([eachHolds(office, alice, carrier), eachHolds(office, browser, bob)]);
    await hangUp(office, [alice, bob]);
  },

  "each phone transfers the trunk's call to the next one": async (office) => {
    const { alice, bob, carrier, browser } = office;
    await call(carrier, numbers.main, alice);
    for (const [transferor, number, target] of [
      [alice, numbers.bob, bob],
      [bob, numbers.browser, browser],
      [browser, numbers.alice, alice],
    ] as const) {
      transferor.type(`/transfer ${number}\n`);
      if (target instanceof Baresip) await target.answer();
      await talk(target, carrier);
      await hasSessions(office, 2);
    }
    await hangUp(office, [alice]);
  },

  'a draining engine keeps its calls and gets no new ones': async (office) => {
    const { alice, bob, carrier, browser, engines } = office;
    await drainOnly(office, 'rtp-2');
    await call(alice, numbers.carrier, carrier);
    await drainOnly(office, 'rtp-1');
    await Promise.all([call(bob, numbers.browser, browser), holds(office, alice, carrier)]);
    for (const engine of engines.values()) assert.equal((await engine.calls()).length, 2);
    await hangUp(office, [alice, bob]);
  },

  'a re-INVITE from either side brings the audio back after kill -9 of the engine': async (
    office,
  ) => {
    const { alice, bob, carrier, browser, engines } = office;
    await Promise.all([call(bob, numbers.carrier, carrier), call(browser, numbers.alice, alice)]);
    await drainOnly(office, undefined);
    await engines.get('rtp-2')!.kill();
    await hasSessions(office, 0);
    for (const party of [alice, bob, carrier, browser]) party.type('/reinvite\n');
    await hasSessions(office, 4);
    // Bob hears nothing, because baresip 1.0 ignores the new engine's SRTP key.
    await Promise.all([talk(alice, browser), carrier.listensTo(bob)]);

    await engines.get('rtp-2')!.start();
    await engines.get('rtp-1')!.kill();
    await holds(office, alice, browser);
    await engines.get('rtp-1')!.start();
    await hangUp(office, [carrier, browser]);
  },

  'audio continues and BYE releases the ports after kill -9 of the peer that set the call up':
    async (office) => {
      const { site, peers, alice, carrier } = office;
      // The holder of the floating address gets the requests of the Asterisks, so it anchors both legs.
      const victim = await site.holderOf('192.0.2.20');
      spray(site, [victim]);
      await call(alice, numbers.carrier, carrier);
      peers.get(victim)!.child.kill('SIGKILL');
      spray(
        site,
        balancers.filter((host) => host !== victim),
      );
      await talk(carrier, alice);
      await site.holderOf('192.0.2.20', victim);
      await holds(office, carrier, alice);
      await hasSessions(office, 2);
      await hangUp(office, [alice]);
    },
};

it('The site of examples/rtpengine/', async (t) => {
  const tools = ['baresip', 'chromium', 'curl', 'keepalived', 'openssl', 'rtpengine'] as const;
  if (!requireAsterisk(t) || !requireNamespaces(t)) return;
  if (!tools.every((name) => requireTool(name, t))) return;
  const office = await plugIn(await startMediaSite(t));
  for (const [name, check] of Object.entries(checks)) {
    const outcome = { hasPassed: false };
    await t.test(name, async () => {
      await check(office);
      outcome.hasPassed = true;
    });
    // A failed check leaves calls behind, so the later ones would only time out.
    if (!outcome.hasPassed) return;
  }
});

async function plugIn(started: MediaSite): Promise<Office> {
  const { site, certificate } = started;
  const home = { isBehindNat: true, certificate };
  const alice = new Baresip(site, { ...home, user: 'alice', transport: 'udp' });
  const bob = new Baresip(site, { ...home, user: 'bob', transport: 'tls', hasSrtp: true });
  const carrier = new Baresip(site, {
    user: numbers.carrier,
    transport: 'udp',
    gateway: '198.51.100.1',
    registerSeconds: 0,
  });
  const program = join(import.meta.dirname, '../support/browser-phone-main.ts');
  const hertz = 1_500;
  const chromium = site.start('home', process.execPath, [program, String(hertz)]);
  let readFrom = 0;
  const browser: Party = {
    user: 'erin',
    hertz,
    async listensTo(other) {
      browser.forget();
      browser.type(`/listen ${other.hertz}\n`);
      await site.until(
        `erin hears ${other.user}`,
        () => /^heard$/m.test(browser.output()),
        timeoutMs,
      );
    },
    type: (keys) => void chromium.child.stdin?.write(keys),
    dial: (number) => browser.type(`${number}\n`),
    output: () => chromium.output().slice(readFrom),
    forget: () => void (readFrom = chromium.output().length),
  };
  await site.until('the browser is registered', () => browser.output().includes('registered'));
  await Promise.all([alice.registered(), bob.registered(), carrier.prints(/baresip is ready/)]);
  return { ...started, alice, bob, carrier, browser };
}

async function call(caller: Party, number: string, callee: Party): Promise<void> {
  callee.forget();
  caller.dial(number);
  if (callee instanceof Baresip) await callee.answer();
  await talk(caller, callee);
}

/** Waits until each party receives the other's tone. */
async function talk(one: Party, other: Party): Promise<void> {
  await one.listensTo(other);
  await other.listensTo(one);
}

/** Holds and resumes a call. The other party gets both re-INVITEs from its Asterisk. */
async function holds({ site }: Office, holder: Party, held: Party): Promise<void> {
  const parties = [holder, held];
  for (const [command, direction] of [
    ['/hold', 'recvonly'],
    ['/resume', 'sendrecv'],
  ] as const) {
    for (const party of parties) party.forget();
    holder.type(`${command}\n`);
    // baresip prints its SIP messages, and the browser only its SDP.
    const answer = new RegExp(`a=${direction}.*\\nACK sip:|answer v=0.*a=${direction}`, 's');
    const isDone = (): boolean => parties.every((party) => answer.test(party.output()));
    await site.until(`${command} of ${holder.user} has reached ${held.user}`, isDone, timeoutMs);
  }
  await talk(holder, held);
}

async function eachHolds(office: Office, one: Party, other: Party): Promise<void> {
  await holds(office, one, other);
  await holds(office, other, one);
}

/** Each leg to a phone or carrier has one session, and a leg between the Asterisks has none. */
async function hasSessions({ site, engines }: Office, count: number): Promise<void> {
  const hasCount = async (): Promise<boolean> =>
    (await Promise.all([...engines.values()].map((engine) => engine.calls()))).flat().length ===
    count;
  await site.until(`the engines have ${count} sessions`, hasCount, timeoutMs);
}

async function hangUp(office: Office, parties: readonly Party[]): Promise<void> {
  for (const party of parties) party.type('/hangup\n');
  await hasSessions(office, 0);
  for (const phone of [office.alice, office.bob, office.carrier]) await phone.reaches('idle');
}

/**
 * Reloads both peers with `weight: 0` for this engine and the default weight for the other. It also turns `media.recover`
 * off, so that the parties' own re-INVITEs must repair the audio. `lost-calls.test.ts` tests that setting.
 */
async function drainOnly({ site }: Office, engine: string | undefined): Promise<void> {
  for (const host of balancers) {
    const config = peerConfig(host).replace(/^media:$/mu, '$&\n  recover: false');
    site.write(host, 'peer.yaml', config.replace(`name: ${engine},`, '$& weight: 0,'));
    assert.notEqual(await site.admin(host, '/reload', 'POST'), undefined);
  }
}
