import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RegistrationObserver } from '../../src/affinity/registration-observer.ts';
import { Registrations } from '../../src/affinity/registrations.ts';
import type { Envelope } from '../../src/routing/envelope.ts';
import { digestOf } from '../../src/routing/routing-key.ts';
import { clusterView, parsed } from '../support/pipeline-parts.ts';
import { sip } from '../support/sip-text.ts';

const unixMs = 1e12;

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
  const messageOf = (startLine: string, user: string) =>
    parsed(
      sip([
        startLine,
        `To: <sip:${user}@example.com>`,
        'Call-ID: 1',
        'CSeq: 1 REGISTER',
        'Contact: <sip:desk@198.51.100.7>',
      ]),
    );
  return {
    registrations,
    send: (user: string, instance: string) => {
      observer.sent(messageOf('REGISTER sip:example.com SIP/2.0', user), {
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

  it('supersedes the registration from a peer whose clock is ahead', () => {
    const { registrations, send, accept, instanceOf } = observing();
    const known = { digest: digestOf('anna'), instance: 'b', expiresSeconds: 600, soleClient: '' };
    registrations.put({ ...known, atMs: unixMs + 60_000 });
    send('anna', 'a');
    accept('anna');
    assert.equal(instanceOf('anna'), 'a');
  });
});
