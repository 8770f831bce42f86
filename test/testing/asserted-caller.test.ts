import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { BridgedCall, CreateApplication } from '../../src/sessions/module/interface.ts';
import { publicAddress } from '../../src/testing/configs.ts';
import { simulate } from '../../src/testing/index.ts';

const number = '+442079460999';
const carrier = 'sip:+442079460123@acme.trunk.invalid';
const marker = 'X-Sailring-Unverified';
const settings = {
  trunks: [
    { name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'], from: { user: 'me' } },
  ],
};

/** The dialled user lists the steps of the module. */
const module: CreateApplication = (context) => ({
  async sip(request) {
    if (request.method !== 'INVITE') return;
    const [own = '', next] = request.user.split('.');
    const does = (step: string): boolean => own.split('-').includes(step);
    const login = { realm: 'example.com', password: () => 'secret' };
    if (does('login') && (await request.authenticate(login)) === undefined) return;
    const call: BridgedCall = {
      uri: next === undefined ? carrier : `sip:${next}@${publicAddress}`,
      ...(does('from') && { from: request.from.uri }),
      ...(does('trusted') && { trusted: 'caller' }),
    };
    await (does('accept') ? request.accept() : request).connect(call);
  },
  async fetch() {
    const { dialog } = await context.call({ uri: `sip:${number}@192.0.2.60` });
    return new Response(String((await dialog?.connect({ uri: carrier }))?.status));
  },
});

async function start() {
  const cluster = await simulate(module, { settings, store: 'memory' });
  const [phone, acme] = [cluster.phone(`sip:${number}@192.0.2.60`), cluster.trunk('acme')];
  /** Returns the number that the carrier's next call asserts. */
  const asserted = async (): Promise<string | undefined> => {
    const count = acme.calls.length;
    await cluster.run(1_000);
    const { invite } = acme.calls[count]!;
    assert.match(invite.header('From')!, /<sip:me@/u);
    assert.equal(invite.header(marker), undefined);
    return /sip:([^@]+)/u.exec(invite.header('P-Asserted-Identity') ?? '')?.[1];
  };
  return { cluster, phone, acme, asserted };
}

describe('A trunk with from.user', () => {
  it('asserts no number that a phone has only claimed', async () => {
    const { phone, asserted } = await start();
    phone.credentials = { user: 'eve', password: 'secret' };
    for (const steps of ['plain', 'accept', 'plain.plain', 'accept.accept', 'login']) {
      phone.call(`sip:${steps}@example.com`, { headers: [[marker, 'other']] });
      assert.equal(await asserted(), undefined, steps);
    }
  });

  it('asserts a number that a module has chosen, trusted or authenticated', async () => {
    const { phone, acme, asserted } = await start();
    phone.credentials = { user: number, password: 'secret' };
    for (const steps of ['from', 'trusted', 'login', 'login-accept', 'from.plain', 'plain.from']) {
      phone.call(`sip:${steps}@example.com`);
      assert.equal(await asserted(), number, steps);
    }
    acme.call('sip:plain@example.com', { headers: [['From', `<sip:${number}@acme.example>`]] });
    assert.equal(await asserted(), number);
  });

  it('asserts the number that a module has called', async () => {
    const { cluster, acme } = await start();
    await cluster.fetch('/');
    assert.match(acme.calls[0]!.invite.header('P-Asserted-Identity')!, /:\+442079460999@/u);
  });
});
