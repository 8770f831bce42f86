import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RegistrationObserver } from '../../../src/cluster/affinity/registration-observer.ts';
import { Registrations } from '../../../src/cluster/affinity/registrations.ts';
import type { Envelope } from '../../../src/cluster/routing/envelope.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { clusterView, parsed } from '../../support/pipeline-parts.ts';
import { sip } from '../../support/sip-text.ts';

const unixMs = 1e12;
const desk = 'Contact: <sip:desk@198.51.100.7>';

/** Returns an observer whose REGISTER requests all have the same Call-ID and CSeq, and the user as routing key. */
function observing() {
  const registrations = new Registrations(() => 0);
  const observer = new RegistrationObserver({
    registrations,
    view: () => clusterView('a', { a: 'ready', b: 'ready' }),
    unixMs: () => unixMs,
    isEnabled: () => true,
    onRegistration: (registration) => void registrations.put(registration),
  });
  const messageOf = (startLine: string, user: string, contact = [desk]) =>
    parsed(
      sip([
        startLine,
        `To: <sip:${user}@example.com>`,
        'Call-ID: 1',
        'CSeq: 1 REGISTER',
        ...contact,
      ]),
    );
  return {
    registrations,
    send: (user: string, instance: string, contact?: string[]) => {
      observer.sent(messageOf('REGISTER sip:example.com SIP/2.0', user, contact), {
        instance,
        keyDigest: digestOf(user),
        reason: 'rule',
      } as Envelope);
    },
    accept: (user: string) => {
      observer.accepted(messageOf('SIP/2.0 200 OK', user));
    },
    instanceOf: (user: string) => registrations.reportOf(digestOf(user))?.instance,
  };
}

describe('an accepted REGISTER', () => {
  it("does not count for another user's request with the same Call-ID and CSeq", () => {
    const { send, accept, instanceOf } = observing();
    send('anna', 'a');
    send('bruno', 'b');
    accept('anna');
    assert.deepEqual([instanceOf('anna'), instanceOf('bruno')], ['a', undefined]);
  });

  for (const [name, contact, isSole] of [
    ['binds a Contact', [desk], true],
    ['replaces its Contact', ['Contact: <sip:old@192.0.2.1>;expires=0', desk], true],
    ['unregisters by parameter', ['Contact: <sip:app@192.0.2.1>;expires=0'], false],
    ['unregisters by header', ['Contact: <sip:app@192.0.2.1>', 'Expires: 0'], false],
    ['only queries the bindings', [], false],
  ] as const)
    it(`${isSole ? 'has' : 'does not have'} the only binding if it ${name}`, () => {
      const { registrations, send, accept } = observing();
      send('anna', 'a', [...contact]);
      accept('anna');
      assert.equal(registrations.reportOf(digestOf('anna'))?.soleClient !== '', isSole);
    });

  it('supersedes the registration from a peer whose clock is ahead', () => {
    const { registrations, send, accept, instanceOf } = observing();
    const known = { digest: digestOf('anna'), instance: 'b', expiresSeconds: 600, soleClient: '' };
    registrations.put({ ...known, atMs: unixMs + 60_000 });
    send('anna', 'a');
    accept('anna');
    assert.equal(instanceOf('anna'), 'a');
  });
});
