import assert from 'node:assert/strict';
import { it, type TestContext } from 'node:test';
import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import type { SipMessage } from '../../../src/protocol/sip/index.ts';
import { StarvationWatch } from '../../support/starvation.ts';
import { bySuite } from '../../support/suite.ts';
import { requireTool } from '../../support/tools.ts';
import { EngineSite } from './rig/engine-site.ts';
import { bodyOf, legOf, type Leg } from './rig/party.ts';
import type { StreamOptions } from './rig/stream.ts';

/* Each case sends media through a real rtpengine, and each request enters at another peer than the one before. */

type Case = (site: EngineSite, phoneMedia: StreamOptions) => Promise<void>;

const reliable = (rseq: number) =>
  [
    ['Require', '100rel'],
    ['RSeq', String(rseq)],
  ] as const;
const rack = (response: SipMessage) => ({
  headers: [['RAck', `${response.header('rseq')} ${response.header('cseq')}`]] as const,
});
const protocolsOf = (message: SipMessage): string[] =>
  bodyOf(message).match(/(?<=^m=\w+ \d+ )\S+/gmu) ?? [];
const versionOf = (message: SipMessage): number =>
  Number(/^o=\S+ \S+ (\d+)/mu.exec(bodyOf(message))![1]);

async function incomingCall(site: EngineSite, phoneMedia: StreamOptions) {
  const { phone, server } = site;
  const [near, far] = [await phone.stream(phoneMedia), await server.stream()];
  const [invite, ok] = await site.negotiate(phone, phone.newLeg(site.uri), 'INVITE', [near], [far]);
  await site.send(phone, legOf(ok), 'ACK');
  await site.hear(near, far);
  return { phone, server, near, far, invite, ok, phoneLeg: legOf(ok), serverLeg: legOf(invite) };
}

/** Rings two forks with early media, which choose different codecs. */
async function forkedCall(site: EngineSite, phoneMedia: StreamOptions) {
  const { phone, server } = site;
  const near = await phone.stream(phoneMedia);
  const invite = await site.send(phone, phone.newLeg(site.uri), 'INVITE', phone.sdp(near));
  const forks = [];
  for (const codec of [0, 8]) {
    const far = await server.stream({ codecs: [codec] });
    const early = await site.respond(
      server,
      invite,
      183,
      server.sdp(far),
      `fork${codec}`,
      reliable(1),
    );
    const hear = async (answer: SipMessage): Promise<void> => {
      assert.match(bodyOf(answer), new RegExp(`^m=audio \\d+ \\S+ ${codec}\\r`, 'mu'));
      near.options = { ...phoneMedia, codecs: [codec] };
      near.connect(bodyOf(answer));
      await site.hear(near, far);
    };
    far.connect(bodyOf(invite));
    await hear(early);
    const answer = (sdp = server.sdp(far)) =>
      site.respond(server, invite, 200, sdp, `fork${codec}`);
    const leg = { ...legOf(invite), from: early.header('to')! };
    const update = () => site.negotiate(server, leg, 'UPDATE', [far], [near]);
    forks.push({ early, hear, answer, update });
  }
  return [forks[0]!, forks[1]!] as const;
}

/** These cases run for a phone with RTP and for one with SRTP. */
const casesOfEachProfile: Record<string, Case> = {
  async 'hold and resume from either side, by re-INVITE and UPDATE'(site, media) {
    const { phone, server, near, far, phoneLeg, serverLeg } = await incomingCall(site, media);
    for (const [party, leg, own, theirs] of [
      [phone, phoneLeg, near, far],
      [server, serverLeg, far, near],
    ] as const) {
      for (const [method, offered, answered] of [
        ['INVITE', 'sendonly', 'recvonly'],
        ['UPDATE', 'sendrecv', 'sendrecv'],
      ] as const) {
        own.options = { ...own.options, attributes: [`a=${offered}`] };
        theirs.options = { ...theirs.options, attributes: [`a=${answered}`] };
        const [offer, answer] = await site.negotiate(party, leg, method, [own], [theirs]);
        assert.deepEqual((bodyOf(offer) + bodyOf(answer)).match(/(?<=^a=).*(?:send|recv).*/gmu), [
          offered,
          answered,
        ]);
        assert.deepEqual(protocolsOf(offer), [theirs.options.protocol ?? 'RTP/AVP']);
      }
      await site.hear(near, far);
    }
    await site.hangUp(server, serverLeg);
  },

  async 'an answer with another codec than its early media'(site, media) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(media), await server.stream()];
    const invite = await site.send(phone, phone.newLeg(site.uri), 'INVITE', phone.sdp(near));
    far.connect(bodyOf(invite));
    const answer = async (status: number, codec: number): Promise<SipMessage> => {
      far.options = { codecs: [codec] };
      near.options = { ...media, codecs: [codec] };
      const response = await site.respond(server, invite, status, server.sdp(far));
      assert.match(bodyOf(response), new RegExp(`^m=audio \\d+ \\S+ ${codec}\\r`, 'mu'));
      near.connect(bodyOf(response));
      await site.hear(near, far);
      return response;
    };
    await answer(183, 0);
    await site.hangUp(phone, legOf(await answer(200, 8)));
  },

  async 'retransmissions through both peers'(site, media) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(media), await server.stream()];
    const sent = phone.request(phone.newLeg(site.uri), 'INVITE', phone.sdp(near));
    phone.repeat(sent);
    const [one, other] = [await server.take(sent), await server.take(sent)];
    assert.equal(bodyOf(one), bodyOf(other));
    const ok = await site.respond(server, one, 200, server.sdp(far));
    assert.equal(bodyOf(await site.respond(server, other, 200, server.sdp(far))), bodyOf(ok));
    const again = server.request(legOf(one), 'INVITE', server.sdp(far));
    server.repeat(again);
    assert.equal(bodyOf(await phone.take(again)), bodyOf(await phone.take(again)));
    await site.hangUp(phone, legOf(ok));
  },

  async 'video that the server adds'(site, media) {
    const { phone, server, near, far, serverLeg } = await incomingCall(site, media);
    const video = { kind: 'video', codecs: [96], attributes: ['a=rtpmap:96 VP8/90000'] } as const;
    const [nearVideo, farVideo] = [
      await phone.stream({ ...media, ...video }),
      await server.stream(video),
    ];
    const [offer] = await site.negotiate(
      server,
      serverLeg,
      'INVITE',
      [far, farVideo],
      [near, nearVideo],
    );
    assert.deepEqual(protocolsOf(offer), [media.protocol, media.protocol]);
    await site.hear(near, far);
    await site.hear(nearVideo, farVideo);
    await site.hangUp(server, serverLeg);
  },

  async 'T.38, and audio after it'(site, media) {
    const { phone, server, near, far, serverLeg } = await incomingCall(site, media);
    const [nearFax, farFax] = [
      await phone.stream({ kind: 'image' }),
      await server.stream({ kind: 'image' }),
    ];
    const messages = await site.negotiate(server, serverLeg, 'INVITE', [farFax], [nearFax]);
    assert.deepEqual(messages.flatMap(protocolsOf), ['udptl', 'udptl']);
    await site.hear(nearFax, farFax);
    const [offer] = await site.negotiate(server, serverLeg, 'INVITE', [far], [near]);
    assert.deepEqual(protocolsOf(offer), [media.protocol]);
    await site.hear(near, far);
    await site.hangUp(server, serverLeg);
  },

  async 'audio after a rejected hold'(site, media) {
    const { phone, server, near, far, serverLeg } = await incomingCall(site, media);
    await site.respond(
      phone,
      await site.send(server, serverLeg, 'INVITE', `${server.sdp(far)}a=inactive\r\n`),
      491,
    );
    await site.hear(near, far);
    await site.hangUp(server, serverLeg);
  },

  async 'audio after a rejected switch to T.38'(site, media) {
    const { phone, server, near, far, serverLeg } = await incomingCall(site, media);
    const fax = server.sdp(await server.stream({ kind: 'image' }));
    await site.respond(phone, await site.send(server, serverLeg, 'INVITE', fax), 488);
    // The engine has discarded its SRTP keys, which only a further offer replaces.
    if (media.protocol === 'RTP/SAVP')
      await site.negotiate(server, serverLeg, 'INVITE', [far], [near]);
    await site.hear(near, far);
    await site.hangUp(server, serverLeg);
  },

  async 'a re-INVITE without an offer'(site, media) {
    const { phone, server, near, serverLeg } = await incomingCall(site, media);
    const far = await server.stream();
    const ok = await site.respond(
      phone,
      await site.send(server, serverLeg, 'INVITE'),
      200,
      phone.sdp(near),
    );
    far.connect(bodyOf(ok));
    near.connect(bodyOf(await site.send(server, serverLeg, 'ACK', server.sdp(far))));
    await site.hear(near, far);
    await site.hangUp(server, serverLeg);
  },

  async 'a late offer in a reliable response, answered in PRACK'(site, media) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(media), await server.stream()];
    const invite = await site.send(server, server.newLeg(`sip:phone@${phone.address}`), 'INVITE');
    const early = await site.respond(phone, invite, 183, phone.sdp(near), 'callee', reliable(7));
    far.connect(bodyOf(early));
    const prack = await site.send(server, legOf(early), 'PRACK', server.sdp(far), rack(early));
    assert.ok(bodyOf(prack).split('a=crypto').length <= 2, 'an answer has one suite');
    near.connect(bodyOf(prack));
    await site.respond(phone, prack, 200);
    assert.equal(bodyOf(await site.respond(phone, invite, 200, phone.sdp(near))), bodyOf(early));
    await site.hear(near, far);
    await site.hangUp(phone, legOf(invite));
  },

  async 'a further offer in PRACK'(site, media) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(media), await server.stream()];
    const invite = await site.send(
      phone,
      phone.newLeg(site.uri),
      'INVITE',
      phone.sdp(await phone.stream(media)),
    );
    const early = await site.respond(server, invite, 183, server.sdp(far), 'callee', reliable(1));
    const prack = await site.send(phone, legOf(early), 'PRACK', phone.sdp(near), rack(early));
    far.connect(bodyOf(prack));
    near.connect(bodyOf(await site.respond(server, prack, 200, server.sdp(far))));
    await site.respond(server, invite, 200);
    await site.hear(near, far);
    await site.hangUp(phone, legOf(early));
  },

  async 'two forks that both answer'(site, media) {
    const [first, second] = await forkedCall(site, media);
    const [ok, late] = [await first.answer(), await second.answer()];
    await site.respond(site.server, await site.send(site.phone, legOf(late), 'BYE'), 200);
    await first.hear(ok);
    await site.hangUp(site.phone, legOf(ok));
  },

  async 'an earlier fork that answers without SDP'(site, media) {
    const [first] = await forkedCall(site, media);
    const ok = await first.answer('');
    await first.hear(first.early);
    await site.hangUp(site.phone, legOf(ok));
  },

  async 'a later fork that answers without SDP after an UPDATE of the earlier one'(site, media) {
    const [first, second] = await forkedCall(site, media);
    await first.update();
    const ok = await second.answer('');
    await second.hear(second.early);
    await site.hangUp(site.phone, legOf(ok));
  },

  async 'a re-INVITE of the callee that crosses a BYE, and is rejected'(site, media) {
    const { phone, server, far, phoneLeg, serverLeg } = await incomingCall(site, media);
    await site.hangUp(phone, phoneLeg);
    await site.respond(phone, await site.send(server, serverLeg, 'INVITE', server.sdp(far)), 500);
    await site.released(phoneLeg.callId);
  },

  async "a re-INVITE after the engine has died and the other party's was rejected"(site, media) {
    const { phone, server, near, far, phoneLeg, serverLeg, ok } = await incomingCall(site, media);
    const dead = await site.killEngine(bodyOf(ok));
    await site.respond(phone, await site.send(server, serverLeg, 'INVITE', server.sdp(far)), 488);
    await site.negotiate(phone, phoneLeg, 'INVITE', [near], [far]);
    await site.startEngine(dead);
    await site.hear(near, far);
    await site.hangUp(phone, phoneLeg);
  },

  async 'a re-INVITE after the engine has died'(site, media) {
    const { phone, server, near, far, phoneLeg, serverLeg, invite, ok } = await incomingCall(
      site,
      media,
    );
    const dead = await site.killEngine(bodyOf(ok));
    const [offer, answer] = await site.negotiate(server, serverLeg, 'INVITE', [far], [near]);
    await site.startEngine(dead);
    assert.ok(versionOf(offer) > versionOf(ok) && versionOf(answer) > versionOf(invite));
    assert.deepEqual(protocolsOf(offer), [media.protocol]);
    await site.hear(near, far);
    const [, next] = await site.negotiate(phone, phoneLeg, 'INVITE', [near], [far]);
    assert.equal(/c=.*/u.exec(bodyOf(next))![0], /c=.*/u.exec(bodyOf(offer))![0]);
    await site.hear(near, far);
    await site.hangUp(phone, phoneLeg);
  },
};

const cases: Record<string, Case> = {
  async 'a phone that has offered RTP and SRTP as two streams'(site) {
    const { phone, server } = site;
    const offer = phone.sdp(await phone.stream(), await phone.stream({ protocol: 'RTP/SAVP' }));
    const invite = await site.send(phone, phone.newLeg(site.uri), 'INVITE', offer);
    const second = server.sdp(await server.stream()).replace('m=', 'm=audio 0 RTP/AVP 0\r\nm=');
    const ok = await site.respond(server, invite, 200, second);
    const refresh = await site.send(server, legOf(invite), 'INVITE', second);
    assert.equal(protocolsOf(refresh)[1], 'RTP/SAVP');
    await site.hangUp(phone, legOf(ok));
  },

  async 'a hold that keeps the keys of a phone with optional SRTP'(site) {
    const { server, near, far, ok, serverLeg } = await incomingCall(site, { isOptionalSrtp: true });
    const [hold] = await site.negotiate(server, serverLeg, 'INVITE', [far], [near]);
    for (const message of [ok, hold]) assert.match(bodyOf(message), /RTP\/AVP [^]*^a=crypto/mu);
    await site.hear(near, far);
    await site.hangUp(server, serverLeg);
  },

  async 'SRTP that a phone has turned on during the call'(site) {
    const { phone, server, far, phoneLeg, serverLeg } = await incomingCall(site, {});
    const near = await phone.stream({ protocol: 'RTP/SAVP' });
    await site.negotiate(phone, phoneLeg, 'INVITE', [near], [far]);
    await site.hear(near, far);
    for (let peer = 0; peer < 2; peer++) {
      const [offer] = await site.negotiate(server, serverLeg, 'INVITE', [far], [near]);
      assert.deepEqual(protocolsOf(offer), ['RTP/SAVP']);
    }
    await site.hear(near, far);
    await site.hangUp(server, serverLeg);
  },

  async 'a late offer that two forks make in their 2xx'(site) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(), await server.stream()];
    const invite = await site.send(phone, phone.newLeg(site.uri), 'INVITE');
    const ok = await site.respond(server, invite, 200, server.sdp(far), 'first');
    const late = await site.respond(server, invite, 200, server.sdp(await server.stream()), 'late');
    near.connect(bodyOf(ok));
    far.connect(bodyOf(await site.send(phone, legOf(ok), 'ACK', phone.sdp(near))));
    const refusal = phone.sdp(near).replace(/^m=audio \d+/mu, 'm=audio 0');
    await server.take(phone.request(legOf(late), 'ACK', refusal));
    await site.respond(server, await site.send(phone, legOf(late), 'BYE'), 200);
    await site.hear(near, far);
    await site.hangUp(phone, legOf(ok));
  },

  async 'a late offer of a phone that ignores Record-Route'(site) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(), await server.stream()];
    const ok = await site.respond(
      server,
      await site.send(phone, phone.newLeg(site.uri), 'INVITE'),
      200,
      server.sdp(far),
    );
    const leg: Leg = { ...legOf(ok), routes: [] };
    near.connect(bodyOf(ok));
    far.connect(bodyOf(await site.send(phone, leg, 'ACK', phone.sdp(near))));
    await site.hear(near, far);
    await site.negotiate(phone, leg, 'INVITE', [near], [far]);
    await site.hangUp(phone, leg);
  },

  async 'the versions of an SDP, which rise by one with each change'(site) {
    const { phone, near, far, phoneLeg, invite } = await incomingCall(site, { codecs: [0] });
    const [refresh] = await site.negotiate(phone, phoneLeg, 'INVITE', [near], [far]);
    near.options = { attributes: ['a=sendonly'] };
    const [hold] = await site.negotiate(phone, phoneLeg, 'INVITE', [near], [far]);
    assert.deepEqual(
      [refresh, hold].map((it) => versionOf(it) - versionOf(invite)),
      [0, 1],
    );
    await site.hangUp(phone, phoneLeg);
  },

  async 'a multipart body'(site) {
    const { phone, server } = site;
    const isup = '--b\r\nContent-Type: application/isup\r\n\r\n\x01\x00\xff\x80\r\n';
    const body = `${isup}--b\r\nContent-Type: application/sdp\r\n\r\n${phone.sdp(await phone.stream())}--b--\r\n`;
    const invite = await site.send(phone, phone.newLeg(site.uri), 'INVITE', body);
    assert.ok(bodyOf(invite).startsWith(isup) && bodyOf(invite).endsWith('\r\n--b--\r\n'));
    await site.respond(server, invite, 486);
    await site.released(invite.callId);
  },

  async 'no SDP that is invalid or too large'(site) {
    const { phone } = site;
    await phone.take(phone.request(phone.newLeg(site.uri), 'INVITE', 'v=0\r\nm=audio\r\n'), 488);
    const large = phone.sdp(await phone.stream()).padEnd(mediaLimits.sdpBytesMax + 1, 'a=x\r\n');
    await phone.take(phone.request(phone.newLeg(site.uri), 'INVITE', large), 413);
  },

  async 'a server that forks, and cancels the branch that loses'(site) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(), await server.stream()];
    const leg = server.newLeg(`sip:phone@${phone.address}`);
    const loser = await site.send(server, leg, 'INVITE', server.sdp(far));
    const [, ok] = await site.negotiate(server, leg, 'INVITE', [far], [near]);
    await site.respond(phone, loser, 487);
    await site.hear(near, far);
    await site.hangUp(server, legOf(ok));
  },

  async 'a call that outlasts the sessions of its challenge and of a CANCEL that came too late'(
    site,
  ) {
    const { phone, server } = site;
    const [near, far] = [await phone.stream(), await server.stream()];
    const [leg, abandoned] = [phone.newLeg(site.uri), phone.newLeg(site.uri)];
    await site.respond(server, await site.send(phone, leg, 'INVITE', phone.sdp(near)), 407);
    const same = { branch: 'z9hG4bKcrossing', sequence: 9_000 };
    const invite = await site.send(phone, leg, 'INVITE', phone.sdp(near), same);
    const ok = await site.respond(server, invite, 200, server.sdp(far));
    await site.send(phone, leg, 'CANCEL', '', same);
    await site.respond(server, await site.send(phone, abandoned, 'INVITE', phone.sdp(near)), 407);
    await site.released(abandoned.callId);
    near.connect(bodyOf(ok));
    far.connect(bodyOf(invite));
    await site.hear(near, far);
    await site.hangUp(phone, legOf(ok));
  },

  async 'many calls that are answered, cancelled, rejected or challenged'(site) {
    const sdps = new Map<unknown, string>();
    for (const party of [site.phone, site.server]) sdps.set(party, party.sdp(await party.stream()));
    const call = async (number: number): Promise<void> => {
      const caller = number % 2 === 0 ? site.phone : site.server;
      const callee = site.other(caller);
      const leg = caller.newLeg(caller === site.phone ? site.uri : `sip:phone@${callee.address}`);
      const same = { branch: `z9hG4bK${number}`, sequence: 1 };
      const invite = await site.send(caller, leg, 'INVITE', sdps.get(caller), same);
      const status = [200, 200, 487, 486, 407, 603, 0][number % 7]!;
      await site.respond(callee, invite, 183, sdps.get(callee));
      if (status === 487 || status === 0)
        callee.respond(await site.send(caller, leg, 'CANCEL', '', same), 200);
      if (status === 0) return;
      const final = await site.respond(
        callee,
        invite,
        status,
        status === 200 ? sdps.get(callee) : '',
      );
      if (status !== 200)
        return void caller.request({ ...leg, to: final.header('to')! }, 'ACK', '', same);
      await site.respond(callee, await site.send(caller, legOf(final), 'BYE'), 200);
    };
    for (let first = 0; first < bySuite({ full: 140, release: 1_000 }); first += 10)
      await Promise.all(Array.from({ length: 10 }, (_, at) => call(first + at)));
    await site.released();
  },
};

async function openSite(t: TestContext, media = {}, mediaOptions = {}): Promise<EngineSite> {
  const site = new EngineSite(t);
  await site.open(t, media, { mediaOptions });
  return site;
}

it('rtpengine relays', async (t) => {
  if (!requireTool('rtpengine', t)) return;
  let site: EngineSite | undefined;
  const run = (title: string, play: Case, phoneMedia: StreamOptions): Promise<void> =>
    t.test(title, async (step) => {
      const used = site ?? (await openSite(t));
      // A case that ends early leaves calls or a dead engine behind, so the next case then gets a new site.
      site = undefined;
      const starvation = new StarvationWatch(step);
      await used.enginesAreUp();
      if (await starvation.judgeSteps(step, () => play(used, phoneMedia))) site = used;
    });
  for (const [title, play] of Object.entries(cases)) await run(title, play, {});
  for (const protocol of ['RTP/AVP', 'RTP/SAVP'])
    for (const [title, play] of Object.entries(casesOfEachProfile))
      await run(`${title}, with ${protocol}`, play, { protocol });
});

for (const [title, media, mediaOptions, isHeard] of [
  ['is heard, but gets no media', {}, {}, true],
  ['is not heard with the flag strict-source', {}, { flags: ['strict-source'] }, false],
  ['is followed with media.followSource', { followSource: true }, {}, undefined],
  ['is followed with mediaOptions.followSource', {}, { followSource: true }, undefined],
] as const)
  it(`a new source of media ${title}`, async (t) => {
    if (!requireTool('rtpengine', t)) return;
    const site = await openSite(t, media, mediaOptions);
    const moved = await site.phone.stream();
    await new StarvationWatch(t).judgeSteps(t, async () => {
      const { near, far, ok } = await incomingCall(site, {});
      await site.talkUntilConfirmed(ok.callId, near, far);
      moved.connect(bodyOf(ok));
      if (isHeard === undefined) return site.hear(moved, far);
      for (let round = 0; round < 5; round++) {
        near.heard = '';
        moved.talk();
        await site.until('the first source still gets the media', () => {
          far.talk();
          return near.heard === far.said;
        });
      }
      assert.equal(far.heard, (isHeard ? moved : near).said);
    });
    // Starvation is no excuse for media that reaches a stranger.
    if (isHeard !== undefined) assert.equal(moved.heard, '');
  });

it('rtpengine transcodes with mediaOptions.flags', async (t) => {
  if (!requireTool('rtpengine', t)) return;
  const site = await openSite(t, {}, { flags: ['codec-transcode=PCMA', 'codec-transcode-PCMU'] });
  const { phone, server } = site;
  const [near, far] = [await phone.stream({ codecs: [8] }), await server.stream({ codecs: [0] })];
  await new StarvationWatch(t).judgeSteps(t, async () => {
    await site.negotiate(phone, phone.newLeg(site.uri), 'INVITE', [near], [far]);
    await site.until('each party gets its own codec', () => {
      near.talk();
      far.talk();
      return near.heard.endsWith(' 8') && far.heard.endsWith(' 0');
    });
  });
});

it('rtpengine relays an answer with another SRTP suite than the early media', async (t) => {
  if (!requireTool('rtpengine', t)) return;
  const site = new EngineSite(t);
  await site.open(t, {}, { media: 'srtp' });
  await new StarvationWatch(t).judgeSteps(t, async () => {
    const { phone, server } = site;
    for (const earlyTag of ['other', 'callee']) {
      const [near, far] = [await phone.stream({ protocol: 'RTP/SAVP' }), await server.stream()];
      const leg = server.newLeg(`sip:phone@${phone.address}`);
      const invite = await site.send(server, leg, 'INVITE', server.sdp(far));
      const [suite] = /a=crypto:\d+ \S+_32/u.exec(bodyOf(invite))!;
      const early = phone.sdp(near).replace(/a=crypto:\d+ \S+/u, suite);
      await site.respond(phone, invite, 183, early, earlyTag);
      near.connect(bodyOf(invite));
      const ok = await site.respond(phone, invite, 200, phone.sdp(near), 'callee');
      assert.doesNotMatch(bodyOf(ok), /crypto/u);
      far.connect(bodyOf(ok));
      await site.hear(near, far);
      await site.hangUp(server, legOf(ok));
    }
  });
});
