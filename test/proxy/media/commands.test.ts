import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import {
  commandOf,
  type CommandContext,
  type Description,
} from '../../../src/proxy/media/commands.ts';
import { textOf } from '../../../src/proxy/media/ng-codec.ts';
import { withoutEdits } from '../../../src/proxy/media/sdp-edits.ts';
import { readSession } from '../../../src/proxy/media/session.ts';
import { readTransport, transportIn } from '../../../src/proxy/media/transport.ts';

const sdpOf = (...lines: string[]): string =>
  ['v=0', 'o=- 1 1 IN IP4 192.0.2.1', 'c=IN IP4 192.0.2.1', ...lines, ''].join('\r\n');

const browser = sdpOf(
  ...['a=fingerprint:sha-256 00', 'm=audio 9 UDP/TLS/RTP/SAVPF 0', 'a=ice-ufrag:abcd'],
  ...['a=setup:actpass', 'a=rtcp-mux', 'a=mid:0'],
);

function offer(sdp: string, changes: Partial<CommandContext> = {}) {
  const session = readSession('0123456789abcdorr0', '0')!;
  const description = { type: 'offer', callId: 'a', session, sdp, from: 'outside', isLater: true };
  return commandOf(description as Description, {
    ...{ settings: { engines: [] }, options: {}, receiver: readTransport('0') },
    ...{ canBundle: false, unixMs: 0, ...changes },
  });
}

describe('the transport of an SDP', () => {
  const cases: [sdp: string, code: string | undefined][] = [
    [sdpOf('m=audio 4 RTP/AVP 0'), '0'],
    [sdpOf('m=audio 4 RTP/AVP 0', 'a=crypto:1 X inline:y'), '0s'],
    [sdpOf('m=audio 4 RTP/AVPF 0', 'c=IN IP6 ::1', 'a=ice-ufrag:a', 'a=rtcp-mux'), '1imv'],
    [sdpOf('m=audio 0 RTP/AVP 0', 'a=rtcp-mux', 'm=audio 4 RTP/SAVP 0'), '2s'],
    [browser, '5dim'],
    [sdpOf('m=image 4 udptl t38'), undefined],
  ];
  for (const [sdp, code] of cases) it(`is ${code}`, () => assert.equal(transportIn(sdp), code));

  it('fits into a URI parameter, whatever the SDP has', async () => {
    const line = fc.oneof(
      fc.string(),
      fc.constantFrom(...cases.flatMap(([it]) => it.split('\r\n'))),
    );
    await fc.assert(
      fc.property(fc.array(line), (lines) => {
        assert.match(transportIn(sdpOf(...lines)) ?? '0', /^\d[sd]?i?m?v?$/u);
      }),
    );
  });
});

describe('an offer to an engine', () => {
  it('asks for BUNDLE only if the engine knows it, and offers it only to a browser', () => {
    const bundleFor = (code: string, canBundle: boolean): unknown =>
      offer(browser, { receiver: readTransport(code), canBundle })['bundle'];
    assert.deepEqual(
      [bundleFor('5dim', false), bundleFor('5dim', true), bundleFor('0', true)],
      [undefined, ['accept', 'offer'], ['accept']],
    );
  });

  it("has a constant tls-id , and the engine's reply loses it", () => {
    const sent = textOf(offer(browser)['sdp']);
    assert.match(sent, /^a=tls-id:\w{32}\r$/mu);
    assert.equal(withoutEdits(sent), browser);
    assert.equal(textOf(offer(`${browser}a=tls-id:own\r\n`)['sdp']).split('tls-id').length, 2);
  });

  it('hides every direction of a hold, and none of an ordinary offer', () => {
    const hold = sdpOf('a=sendrecv', 'm=audio 4 RTP/AVP 0', 'a=inactive');
    const ordinary = hold.replace('inactive', 'sendrecv');
    assert.doesNotMatch(textOf(offer(hold)['sdp']), /^a=(?:sendrecv|inactive)/mu);
    assert.equal(withoutEdits(textOf(offer(hold)['sdp'])), hold);
    assert.equal(textOf(offer(ordinary)['sdp']), ordinary);
  });

  it('lets an engine transcode', () => {
    const flagsWith = (flags: string[]): unknown => offer(browser, { options: { flags } })['flags'];
    assert.match(String(flagsWith([])), /allow-asymmetric-codecs/u);
    assert.doesNotMatch(String(flagsWith(['codec-transcode-PCMA'])), /allow-asymmetric-codecs/u);
  });

  it("keeps the peer's SRTP options beside those of the operator", () => {
    const receiver = readTransport('0s');
    const offerWith = (...flags: string[]) => offer(browser, { receiver, options: { flags } });
    assert.deepEqual(offerWith('SDES=pad', 'OSRTP=accept'), offerWith('SDES-pad', 'OSRTP-accept'));
    assert.match(String(offerWith('SDES=pad')['SDES']), /no-NULL/u);
  });

  it("has the operator's rtcp-mux as a list", () => {
    const options = { flags: ['rtcp-mux=offer'] };
    assert.deepEqual(offer(browser, { options })['rtcp-mux'], ['offer']);
  });

  it("has the operator's flags, whose values replace those of the peer", () => {
    const flags = ['ICE=force', 'codec-mask=all', 'codec-set-opus/48000/2/fmtp=a', 'record-call'];
    const command = offer(browser, { options: { flags } });
    assert.equal(command['ICE'], 'force');
    assert.deepEqual((command['flags'] as string[]).slice(-3), [
      'codec-mask-all',
      ...flags.slice(2),
    ]);
  });
});
