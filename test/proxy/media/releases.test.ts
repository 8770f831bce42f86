import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Release } from '../../../src/proxy/media/releases.ts';
import type { Session, SessionState } from '../../../src/proxy/media/session.ts';
import type { AnchoringParts } from '../../../src/proxy/sip-proxy/media/parts.ts';
import { releaseOnCancel } from '../../../src/proxy/sip-proxy/media/requests.ts';
import { releaseOnFailure } from '../../../src/proxy/sip-proxy/media/responses.ts';
import type { SipRequest } from '../../../src/proxy/sip-proxy/request.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

const session = { callerSide: 'outside' } as Session;

/**
 * Returns whether an event releases a session. `new` is one that an in-dialog offer has just created, `ringing` has only
 * the caller's offer, `early` has a provisional answer too, and a 2xx has `confirmed` the last kind.
 */
function releases(
  stage: 'new' | 'ringing' | 'early' | 'confirmed',
  event: (parts: AnchoringParts) => void,
): boolean {
  const party = stage === 'ringing' ? 'caller' : '';
  const label = { party: '', isFinal: stage === 'confirmed', offeredIn: '' };
  const sent = [{ streams: [{ 'advertised endpoint': { port: 4_000 } }] }];
  const medias = { outside: sent, inside: ['new', 'ringing'].includes(stage) ? [] : sent };
  const labels = { outside: { ...label, party }, inside: label };
  const state = { session, labels, medias } as unknown as SessionState;
  let isReleased = false;
  const release = (_search: unknown, { isDue }: Release): void =>
    void (isReleased ||= isDue(state));
  const releaseAt = (_engine: unknown, search: unknown, order: Release): void =>
    release(search, order);
  const engines = { all: [{}], named: () => ({}) };
  const forks = { isOfOtherFork: () => false };
  event({ engines, forks, releases: { release, releaseAt } } as unknown as AnchoringParts);
  return isReleased;
}

describe('a media session', () => {
  it('ends with a 481 to an UPDATE, but not with a 481 to a PRACK', () => {
    const reject = (method: string) => (parts: AnchoringParts) => {
      releaseOnFailure(
        parsed(request({ method, toTag: 'to1' })),
        481,
        { engine: 'rtp-1', session },
        parts,
      );
    };
    assert.equal(releases('early', reject('UPDATE')), true);
    assert.equal(releases('early', reject('PRACK')), false);
  });

  it('ends with the rejection of an in-dialog offer only if that offer has created it', () => {
    const message = parsed(request({ method: 'UPDATE', toTag: 'to1' }));
    const reject = (parts: AnchoringParts): void =>
      releaseOnFailure(message, 491, { engine: 'rtp-1', session, hasOffer: true }, parts);
    assert.deepEqual(
      (['new', 'ringing', 'early', 'confirmed'] as const).map((stage) => releases(stage, reject)),
      [true, false, false, false],
    );
  });

  it('ends with a CANCEL, unless a 2xx has crossed it', () => {
    const message = parsed(request({ method: 'CANCEL' }));
    const cancel = (parts: AnchoringParts): void =>
      releaseOnCancel({ message } as SipRequest, parts);
    assert.deepEqual([releases('early', cancel), releases('confirmed', cancel)], [true, false]);
  });
});
