import assert from 'node:assert/strict';
import { after, describe, it } from 'node:test';
import { run } from '../cli/recorded-output.ts';
import { Certificates, withoutOpenssl } from '../host/io/accept/certificates.ts';
import { freeUdpPort } from '../support/free-port.ts';
import { startPeerHere } from '../support/peer-here.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { asked } from '../support/waiting.ts';

const address = '127.0.0.1';
const anyPort = { address, port: 0 };

interface Readiness {
  readonly ready: boolean;
  readonly reasons: readonly string[];
  readonly warnings: readonly string[];
}

async function readinessOf({ admin }: { admin: string }): Promise<Readiness> {
  return (await (await fetch(`${admin}/readyz`)).json()) as Readiness;
}

async function statusOf({ admin }: { admin: string }): Promise<string> {
  return (await run(['status', '--admin', admin])).out;
}

const turnedAway = /rejects gossip from this peer; compare cluster\.name, gossip\.keys/;
const keyOf = (byte: number): string => Buffer.alloc(32, byte).toString('base64');

describe('a mistake of the set-up is named by log, status and readiness', () => {
  const certificates = new Certificates();
  after(() => {
    certificates.remove();
  });
  const tlsOf = (name: string, authority: string): object => {
    certificates.authority(authority);
    const pair = certificates.issue(name, authority, `DNS:${name}`);
    return {
      link: { listen: anyPort, tls: { ...pair, ca: certificates.path(`${authority}.pem`) } },
    };
  };
  const cases: readonly {
    readonly what: string;
    readonly needs?: string | false;
    readonly usual?: () => object;
    readonly odd: () => object;
    readonly told: RegExp;
    /** At the odd one; left out, the same. */
    readonly toldThere?: RegExp;
  }[] = [
    {
      what: 'another stamp secret',
      odd: () => ({ stamps: { keys: [{ id: 'k1', secret: 'another secret of the tests' }] } }),
      told: /signs stamps with a key that this peer does not have.*give all peers the same stamps\.keys/,
    },
    {
      what: 'another gossip key',
      usual: () => ({ gossip: { keys: [keyOf(1)] } }),
      odd: () => ({ gossip: { keys: [keyOf(2)] } }),
      told: /uses a different gossip key.*compare gossip\.keys/,
      toldThere: turnedAway,
    },
    {
      what: 'another cluster name',
      usual: () => ({ gossip: { label: true } }),
      odd: () => ({ gossip: { label: true }, cluster: { name: 'other' } }),
      told: /sends gossip for a different cluster; compare cluster\.name/,
      toldThere: turnedAway,
    },
    {
      what: 'a link certificate of another authority',
      needs: withoutOpenssl,
      usual: () => tlsOf('first', 'ours'),
      odd: () => tlsOf('second', 'theirs'),
      told: /is unreachable over the link.*compare link\.tls on both peers/,
    },
  ];
  for (const { what, needs = false, usual = () => ({}), odd, told, toldThere = told } of cases) {
    it(
      `${what}, at both peers; the one that has it takes no new work`,
      { skip: needs },
      async (t) => {
        // Of two that start within a second, the first name has the say.
        const one = await startPeerHere(t, 'first', usual());
        await asked(async () => (await readinessOf(one)).ready);
        const { gossip, ...more } = odd() as { gossip?: object };
        const other = await startPeerHere(t, 'second', {
          ...more,
          gossip: { ...gossip, seeds: [one.gossip] },
        });
        await asked(() => one.log.some((line) => told.test(line)));
        await asked(() => other.log.some((line) => toldThere.test(line)));
        const well = await readinessOf(one);
        assert.deepEqual([well.ready, well.reasons], [true, []]);
        assert.match(well.warnings.join(), told);
        assert.match(await statusOf(one), new RegExp(`^WARNING: .*${told.source}`, 'mu'));
        const ill = await readinessOf(other);
        assert.equal(ill.ready, false);
        assert.match(ill.reasons.join(), toldThere);
        assert.match(await statusOf(other), new RegExp(`^NOT READY: .*${toldThere.source}`, 'mu'));
      },
    );
  }

  it('another stamp secret: calls that still come to that peer are served by the others', async (t) => {
    const [usual, odd] = [await freeUdpPort(), await freeUdpPort()];
    const sipAt = (port: number): { readonly sip: object } => ({
      sip: { listeners: [{ transport: 'udp', address, port }], internal: anyPort },
    });
    const one = await startPeerHere(t, 'first', sipAt(usual));
    await asked(async () => (await readinessOf(one)).ready);
    const other = await startPeerHere(t, 'second', {
      ...sipAt(odd),
      stamps: { keys: [{ id: 'k1', secret: 'another secret of the tests' }] },
      gossip: { seeds: [one.gossip] },
    });
    await asked(() => [one, other].every(({ log }) => log.some((line) => line.includes('stamp'))));
    await asked(async () =>
      (await (await fetch(`${one.admin}/status`)).text()).includes('avoided'),
    );
    // It repeats nothing, so each answer has found its way.
    const caller = await openUdpCaller(t);
    for (const user of ['anna', 'bert', 'carl']) {
      const call = await caller.call(user, `${address}:${odd}`);
      assert.equal((await caller.within(call, 'INVITE', `${address}:${usual}`)).status, 200);
      assert.equal((await caller.within(call, 'BYE', `${address}:${odd}`)).status, 200);
    }
  });

  it('a SIP server that is not there, while others serve its calls', async (t) => {
    const port = await freeUdpPort();
    const application = { kind: 'upstream', sip: { host: address, port } };
    const peer = await startPeerHere(t, 'lonely', { application, health: { probeUp: true } });
    await asked(() => peer.log.length > 0);
    assert.match(peer.log[0]!, /^Upstream SIP server is unreachable/);
    const told = `instance lonely DOWN.*SIP server ${address}:${port}`;
    const { warnings } = await readinessOf(peer);
    assert.match(warnings.join(), new RegExp(told));
    assert.match(
      await statusOf(peer),
      new RegExp(`^CRITICAL: instance lonely DOWN.*SIP server ${address}:${port}`, 'mu'),
    );
  });
});
