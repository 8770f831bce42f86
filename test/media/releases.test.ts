import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  engineTag,
  labelText,
  readSessionName,
  sessionsIn,
  type Session,
  type SessionState,
} from '../../src/media/session.ts';
import type { Release } from '../../src/media/sessions.ts';
import { partyOf } from '../../src/sip-proxy/media/anchor.ts';
import { describe as describeSdp, isOfOtherFork } from '../../src/sip-proxy/media/descriptions.ts';
import type { AnchoringParts } from '../../src/sip-proxy/media/parts.ts';
import { releaseOnCancel } from '../../src/sip-proxy/media/requests.ts';
import { releaseOnFailure } from '../../src/sip-proxy/media/responses.ts';
import type { SipRequest } from '../../src/sip-proxy/request.ts';
import { parsed } from '../support/pipeline-parts.ts';
import { request } from '../support/sip-text.ts';

const session = { callerSide: 'outside' } as Session;

/** Returns whether an event releases a session that is still early, or that a 2xx has confirmed. */
function releases(stage: 'early' | 'confirmed', event: (parts: AnchoringParts) => void): boolean {
  const label = { party: '', isFinal: stage === 'confirmed', offeredIn: '', offeredTo: '' };
  const state = { session, labels: { outside: label, inside: label } } as SessionState;
  let isReleased = false;
  const release = (_search: unknown, { isDue }: Release): void =>
    void (isReleased ||= isDue(state));
  const releaseAt = (_engine: unknown, search: unknown, order: Release): void =>
    release(search, order);
  event({ engines: { all: [{}] }, sessions: { release, releaseAt } } as unknown as AnchoringParts);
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

  it('belongs to the dialog of the re-INVITE that moves it, even before the answer', () => {
    const message = parsed(request({ method: 'INVITE', toTag: 'to1' }));
    const moved = readSessionName(`01234567${partyOf(message.fromTag)}orr0`)!;
    const { label } = describeSdp(
      { message, sdp: '', cookie: '' },
      { type: 'offer', isLater: true },
      moved,
    );
    const [state] = sessionsIn({
      tags: { [engineTag(moved, 'outside')]: { label: Buffer.from(labelText(label)) } },
    });
    const byes = ['to1', 'to2'].map((toTag) => parsed(request({ method: 'BYE', toTag })));
    assert.deepEqual(
      byes.map((bye) => isOfOtherFork(bye, state!)),
      [false, true],
    );
  });

  it('ends with a CANCEL, unless a 2xx has crossed it', () => {
    const message = parsed(request({ method: 'CANCEL' }));
    const cancel = (parts: AnchoringParts): void =>
      releaseOnCancel({ message } as SipRequest, parts);
    assert.deepEqual([releases('early', cancel), releases('confirmed', cancel)], [true, false]);
  });
});
