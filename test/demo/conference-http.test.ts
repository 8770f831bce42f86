import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { demoLimits } from '../../src/demo/limits.ts';
import { conferencePage } from '../../src/demo/page.ts';
import { lowerLimits } from '../support/lower-limits.ts';
import type { HttpClient } from '../sessions/module/embedded-bench.ts';
import { settled, words, type FarEnd } from '../sessions/module/far-end.ts';
import { call, callIds, conference } from './conference-bench.ts';

const json = ['Accept', 'application/json'] as const;

interface View {
  conference: string;
  instance: string;
  participants: { id: string; callId: string; from: string; since: string }[];
  participantCount: number;
  visitors: number;
  you: string;
}

async function view(end: FarEnd, name: string, cookie?: string): Promise<View> {
  const headers = cookie === undefined ? [json] : [json, ['Cookie', cookie] as const];
  const { text } = await end.bench.fetch(`/conference?ConferenceName=${name}`, headers);
  return JSON.parse(text) as View;
}

function cookieOf(client: HttpClient): string {
  return client.header('Set-Cookie')!.split(';')[0]!;
}

describe('the page of a conference', () => {
  it('is JSON for a program, with caller, visitor and instance', async () => {
    const end = await conference();
    await call(end);
    const client = await end.bench.fetch('/conference?ConferenceName=42', [json]);
    assert.equal(client.status, 200);
    assert.equal(client.header('Content-Type'), 'application/json');
    assert.equal(client.header('X-Served-By'), 'a');
    const { you, ...shown } = JSON.parse(client.text) as View;
    const { id } = shown.participants[0]!;
    assert.match(id, /^[\w-]{22}$/);
    assert.deepEqual(shown, {
      conference: '42',
      instance: 'a',
      participants: [
        {
          id,
          uri: 'sip:ann@example.com',
          isCaller: true,
          callId: 'call@client',
          from: '"Ann \\"A\\"" <sip:ann@example.com>;tag=caller',
          since: '1970-01-01T00:00:00.100Z',
          joinedAt: 'a',
        },
      ],
      participantCount: 1,
      visitors: 1,
    });
    assert.equal(client.header('Set-Cookie'), `CONFSESSION=${you}; Path=/; HttpOnly; SameSite=Lax`);
  });

  it('is HTML for a browser, in which nothing of a caller is markup', async () => {
    const end = await conference();
    const name = '<script>"1"';
    await call(end, { callId: '<b>&' });
    const client = await end.bench.fetch(`/conference?ConferenceName=${encodeURIComponent(name)}`, [
      ['Accept', 'text/html,*/*'],
    ]);
    assert.equal(client.header('Content-Type'), 'text/html; charset=utf-8');
    assert.match(
      client.header('Content-Security-Policy')!,
      /default-src 'none'.* frame-ancestors 'none'/,
    );
    assert.match(client.text, /<span class="instance">a<\/span>/);
    assert.match(client.text, /&#60;b&#62;&#38;/);
    assert.match(client.text, /sip:ann@example.com/);
    assert.ok(!client.text.includes('<script>'));
    assert.ok(!client.text.includes('<b>'));
  });

  it('reports a move while calls from another instance remain, and links to the dashboard', () => {
    const caller = { id: '1', uri: 'sip:a@b', isCaller: true, callId: 'c', from: 'a', since: '' };
    const shown = { conference: '42', instance: 'b', visitors: 1, you: 'visitor-id' };
    const moved = [
      { ...caller, joinedAt: '<a>', hasMoved: true },
      { ...caller, joinedAt: 'b' },
    ] as const;
    const text = conferencePage({ ...shown, participants: moved }, 'http://127.0.0.1:7948/');
    assert.match(text, /moved from &#60;a&#62; to b\.\s1 call stayed connected/);
    assert.match(text, /<a href="http:\/\/127\.0\.0\.1:7948\/">/);
    const calm = conferencePage({ ...shown, participants: [caller, moved[1]] }, undefined);
    assert.doesNotMatch(calm, /has moved|dashboard|visitor-id/);
  });

  it('knows a visitor again by the cookie, and gives a new one for what is none', async () => {
    const end = await conference();
    const first = await end.bench.fetch('/conference?ConferenceName=42');
    const cookie = cookieOf(first);
    const again = await end.bench.fetch('/conference?ConferenceName=42', [['Cookie', cookie]]);
    assert.equal(again.header('Set-Cookie'), undefined);
    const shown = await view(end, '42', cookie);
    assert.equal(shown.visitors, 1);
    assert.equal(`CONFSESSION=${shown.you}`, cookie);
    const stranger = await view(end, '42', 'CONFSESSION=<script>');
    assert.match(stranger.you, /^[0-9a-f-]{36}$/);
    assert.equal(stranger.visitors, 2);
  });

  it('counts visitors by conference and forgets who does not come back', async () => {
    const end = await conference();
    await view(end, '42');
    await view(end, '43');
    assert.equal((await view(end, '42')).visitors, 2);
    end.bench.advance(demoLimits.visitorIdleMs + demoLimits.sweepMs);
    assert.equal((await view(end, '42')).visitors, 1);
  });

  it('needs a name', async () => {
    const end = await conference();
    for (const target of ['/conference', '/conference?ConferenceName=%20']) {
      const client = await end.bench.fetch(target);
      assert.equal(client.status, 400);
      assert.equal(client.header('X-Served-By'), 'a');
    }
  });

  it('redirects a name with spaces around it, which would be another routing key', async () => {
    const end = await conference();
    const client = await end.bench.fetch('/conference?ConferenceName=42+');
    assert.deepEqual(
      [client.status, client.header('Location')],
      [307, '/conference?ConferenceName=42'],
    );
    assert.equal((await view(end, '+4930')).conference, '+4930');
    const long = `ConferenceName=${'x'.repeat(100)}"`;
    assert.ok((await end.bench.fetch(`/conference?${long.slice(0, -1)}`)).text.includes(long));
  });

  it('counts all callers, and says when its list is cut', async (t) => {
    lowerLimits(t, demoLimits, { participantsShownMax: 1 });
    const end = await conference();
    const text = async (): Promise<string> =>
      (await end.bench.fetch('/conference?ConferenceName=42')).text;
    await call(end, { callId: 'one' });
    assert.doesNotMatch(await text(), /shows the first/);
    await call(end, { callId: 'two' });
    assert.match(await text(), /connected<\/dt><dd>2<.*the first 1 of 2 phones/s);
    const { participants, participantCount } = await view(end, '42');
    assert.deepEqual([participants.length, participantCount], [1, 2]);
  });

  it('gives a browser a link back from an error', async () => {
    const end = await conference();
    for (const [target, status, link] of [
      ['/conference?ConferenceName=', 400, '/'],
      ['/other?ConferenceName=42', 404, '/conference?ConferenceName=42'],
    ] as const) {
      const client = await end.bench.fetch(target, [['Accept', 'text/html']]);
      assert.deepEqual([client.status, /href="(.*?)"/.exec(client.text)?.[1]], [status, link]);
    }
  });

  it('is named by what the parameter decodes to, cut to its limit', async () => {
    const end = await conference();
    assert.equal((await view(end, 'a%20%C3%BC+b')).conference, 'a ü b');
    assert.equal((await view(end, 'x'.repeat(100))).conference.length, 64);
    const cut = await end.bench.fetch(`/conference?ConferenceName=${'x'.repeat(63)}%F0%9F%98%80`);
    assert.equal(cut.status, 200);
  });
});

describe('a form of the page', () => {
  const target = '/conference?ConferenceName=42';
  const host = ['Host', 'calls.example'] as const;

  async function post(
    end: FarEnd,
    form: string,
    headers: readonly (readonly [string, string])[] = [],
  ): Promise<HttpClient> {
    const { client, sender } = end.bench.open('POST', target, [host, ...headers]);
    sender.data(Buffer.from(form));
    sender.end([]);
    await settled();
    return client;
  }

  it('puts a participant out', async () => {
    const end = await conference();
    await call(end, { callId: 'one' });
    await call(end, { callId: 'two' });
    const [one] = (await view(end, '42')).participants;
    const page = await end.bench.fetch(target);
    assert.match(page.text, new RegExp(`<button name="out" value="${one!.id}"`));
    const client = await post(end, `out=${one!.id}`, [['Origin', 'http://calls.example']]);
    assert.deepEqual([client.status, client.header('Location')], [303, target]);
    assert.equal(end.request('BYE').callId, 'one');
    assert.deepEqual(await callIds(end), ['two']);
    assert.equal((await post(end, `out=${one!.id}`)).status, 303, 'who is out stays out');
    assert.deepEqual(end.requests(), []);
  });

  it('calls a phone into the conference, and tells programs who is there', async () => {
    const end = await conference();
    await call(end);
    const client = await post(end, 'call=sip%3Abob%40127.0.0.1%3A5070', [json]);
    const invite = end.request('INVITE');
    assert.equal(invite.requestUri, 'sip:bob@127.0.0.1:5070');
    assert.equal(client.status, undefined, 'it rings');
    await end.answer(invite, 200);
    assert.equal(client.status, 200);
    const { participants } = JSON.parse(client.text) as View;
    assert.deepEqual(
      participants.map(({ callId, from }) => [callId, from]),
      [
        ['call@client', '"Ann \\"A\\"" <sip:ann@example.com>;tag=caller'],
        [invite.callId, '<sip:bob@127.0.0.1:5070>;tag=phone'],
      ],
    );
    assert.match(
      (await end.bench.fetch(target)).text,
      /&#60;sip:bob@127\.0\.0\.1:5070&#62; <span class="soft">\(dialled out\)/,
    );
    end.requests();
    // The phones answer every probe, so only the demo's time limit can end their calls.
    const stepMs = 10_000;
    for (let passedMs = stepMs; passedMs < demoLimits.callMsMax; passedMs += stepMs) {
      await end.advance(stepMs);
      for (const probe of new Map(end.requests().map((it) => [it.callId, it])).values()) {
        assert.equal(probe.method, 'OPTIONS');
        await end.answer(probe, 200);
      }
    }
    await end.advance(stepMs);
    assert.deepEqual(words(end.requests()).slice(0, 2), ['BYE', 'BYE']);
  });

  it('says so when the phone refuses, or nobody answers', async () => {
    const end = await conference();
    const busy = await post(end, 'call=sip:bob@127.0.0.1');
    await end.answer(end.request('INVITE'), 486);
    assert.equal(busy.status, 502);
    assert.match(busy.text, /486/);
    const silent = await post(end, 'call=sip:bob@127.0.0.1');
    await end.answer(end.requests().at(-1)!, 180);
    await end.advance(demoLimits.phoneRingMs);
    assert.match(silent.text, /408/);
    assert.deepEqual(await callIds(end), []);
  });

  it('calls nobody but phones on this machine', async () => {
    const end = await conference();
    for (const uri of [
      'sip:bob@192.0.2.9',
      'sip:bob@localhost',
      'sip:112@127.0.0.1:5060',
      'sip:127.0.0.1@192.0.2.9',
      'sip:bob@127.0.0.1.example.com',
      'sip:bob@127.0.0.1;maddr=192.0.2.9',
      'sip:bob@127.0.0.1?Route=%3Csip:192.0.2.9%3E',
      'sip:bob@127.0.0.1:99999',
      'sip:bob@127.0.0.1\r\nRoute: <sip:192.0.2.9>',
      'tel:+4930123456',
      '',
    ]) {
      const client = await post(end, `call=${encodeURIComponent(uri)}`);
      assert.equal(client.status, 403, uri);
    }
    assert.deepEqual(end.requests(), []);
  });

  it('of another site does nothing', async () => {
    const end = await conference();
    await call(end);
    const [{ id }] = (await view(end, '42')).participants as unknown as [{ id: string }];
    for (const origin of ['http://evil.example', 'http://calls.example:81', 'null', '']) {
      const client = await post(end, `out=${id}`, [['Origin', origin]]);
      assert.equal(client.status, 403, origin);
    }
    assert.deepEqual(end.requests(), []);
  });

  it('is short and asks for something', async () => {
    const end = await conference();
    assert.equal((await post(end, 'x=y')).status, 400);
    const most = `out=${'x'.repeat(demoLimits.formBytesMax - 4)}`;
    assert.equal((await post(end, most)).status, 303);
    assert.equal((await post(end, `${most}x`)).status, 413);
  });
});

describe('other pages of the demo', () => {
  it('the start page leads to a conference', async () => {
    const end = await conference();
    const client = await end.bench.fetch('/');
    assert.equal(client.status, 200);
    assert.match(client.text, /action="\/conference"/);
    assert.equal(client.header('X-Served-By'), 'a');
  });

  it('the page that asks for a phone sends its form to the conference', async () => {
    const end = await conference();
    const client = await end.bench.fetch(`/phone?ConferenceName=${encodeURIComponent(`'"4`)}`);
    assert.match(client.text, /action="\/conference\?ConferenceName=&#39;%224"/);
    assert.match(client.text, /name="call"/);
  });

  it('others do not exist, and each serves its methods alone', async () => {
    const end = await conference();
    const missing = await end.bench.fetch('/other');
    assert.equal(missing.status, 404);
    assert.equal(missing.header('X-Served-By'), 'a');
    const put = await end.bench.fetch('/conference?ConferenceName=42', [], 'PUT');
    assert.deepEqual([put.status, put.header('Allow')], [405, 'GET, HEAD, POST']);
    const post = await end.bench.fetch('/', [], 'POST');
    assert.deepEqual([post.status, post.header('Allow')], [405, 'GET, HEAD']);
    const head = await end.bench.fetch('/conference?ConferenceName=42', [], 'HEAD');
    assert.equal(head.status, 200);
    assert.equal(head.text, '');
  });

  it('a target that is no address is answered 400', async () => {
    const end = await conference();
    assert.equal((await end.bench.fetch(':99999999/')).status, 400);
  });
});
