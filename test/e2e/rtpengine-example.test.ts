import assert from 'node:assert/strict';
import type { Socket } from 'node:dgram';
import { fileURLToPath } from 'node:url';
import { it } from 'node:test';
import {
  buildRequest,
  buildResponse,
  dialogOfRequest,
  dialogOfResponse,
  parseSipMessage,
  requestIn,
  type DialogState,
  type SipMessage,
} from '../../src/protocol/sip/index.ts';
import { NamespaceSite } from '../support/namespace-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { SiteSockets } from '../support/site-sockets.ts';
import { findTool, requireTool } from '../support/tools.ts';

/*
 * The peers and rtpengine run on the router, which forwards no packets. The caller's media is in the public network and
 * the PBX's in the private one. Signalling stays on the router's loopback, where the test takes the sprayer's place.
 */

const example = fileURLToPath(new URL('../../docs/examples/rtpengine.mjs', import.meta.url));
const listen = (port: number): object => ({ address: '127.0.0.1', port });

function peerConfig(n: number): string {
  return JSON.stringify({
    name: `peer-${n}`,
    gossip: { listen: listen(7000 + n), seeds: [`127.0.0.1:${7003 - n}`] },
    link: { listen: listen(7100 + n) },
    admin: { listen: listen(7200 + n) },
    stamps: { keys: [{ id: 'k1', secret: 'the secret of this test' }] },
    sip: {
      publicAddress: '127.0.0.1:5060',
      listeners: [{ transport: 'udp', ...listen(5060 + n) }],
    },
    http: { listeners: [] },
    application: { kind: 'embedded', module: example, store: 'memory' },
    dataDir: `data-${n}`,
  });
}

/** A phone that answers every request with 200, and that sends RTP to the address in the last SDP it received. */
class Party {
  readonly messages: SipMessage[] = [];
  peerPort = 5061;
  readonly #sip: Socket;
  #rtp: Socket;
  #heard = '';
  #remote = { address: '', port: 0 };

  constructor(sip: Socket, rtp: Socket) {
    this.#sip = sip;
    this.#rtp = rtp;
    this.moveTo(rtp);
    sip.on('message', (bytes) => {
      const parsed = parseSipMessage(bytes);
      if (parsed.ok) this.#receive(parsed.message);
    });
  }

  moveTo(rtp: Socket): void {
    this.#rtp = rtp;
    this.#heard = '';
    rtp.on('message', (packet) => {
      if (this.#rtp === rtp) this.#heard = packet.toString('latin1', 12, 17);
    });
  }

  get #content(): { headers: [string, string][]; body: Buffer } {
    const { address, port } = this.#rtp.address();
    const sdp = `v=0\r\no=- 1 ${port} IN IP4 ${address}\r\ns=-\r\nc=IN IP4 ${address}\r\nt=0 0\r\nm=audio ${port} RTP/AVP 0\r\n`;
    const contact = `<sip:phone@127.0.0.1:${this.#sip.address().port}>`;
    return {
      headers: [
        ['Contact', contact],
        ['Content-Type', 'application/sdp'],
      ],
      body: Buffer.from(sdp),
    };
  }

  #receive(message: SipMessage): void {
    this.messages.push(message);
    const address = /^c=IN IP4 (\S+)/m.exec(message.body.toString())?.[1];
    const port = /^m=audio (\d+)/m.exec(message.body.toString())?.[1];
    if (address !== undefined) this.#remote = { address, port: Number(port) };
    if (!message.isRequest || message.method === 'ACK') return;
    const content = message.method === 'INVITE' ? this.#content : {};
    this.#send(buildResponse(message, { status: 200, toTag: 'pbx', ...content }));
  }

  #send(bytes: Buffer): void {
    this.#sip.send(bytes, this.peerPort, '127.0.0.1');
  }

  /** Retransmits a request until it has a final response, which must be 200. */
  async request(site: NamespaceSite, state: DialogState, method: string): Promise<SipMessage> {
    const sentBy = `127.0.0.1:${this.#sip.address().port}`;
    const { parts, dialog } = requestIn(state, method);
    const branch = `z9hG4bK${state.localTag}${parts.sequence}`;
    const bytes = buildRequest({
      ...parts,
      sentBy,
      branch,
      ...(method === 'INVITE' ? this.#content : {}),
    });
    const find = (): SipMessage | undefined =>
      this.messages.find((each) => each.status >= 200 && each.topVia?.branch === branch);
    await site.until(
      `the ${method} has a response`,
      () => {
        if (find() === undefined) this.#send(bytes);
        return find() !== undefined;
      },
      40_000,
    );
    const response = find()!;
    assert.equal(response.status, 200, site.logs());
    if (method === 'INVITE') {
      const established =
        state.remoteTag === '' ? dialogOfResponse(response, parts.sequence)! : dialog;
      this.#send(
        buildRequest({ ...requestIn(established, 'ACK').parts, sentBy, branch: `${branch}a` }),
      );
    }
    return response;
  }

  /** Sends one RTP packet, and returns whether the last packet received had the payload `expected`. */
  talk(word: string, expected: string): boolean {
    const packet = Buffer.concat([
      Buffer.from([0x80, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1]),
      Buffer.alloc(160, word),
    ]);
    this.#rtp.send(packet, this.#remote.port, this.#remote.address);
    return this.#heard === expected;
  }
}

it('the rtpengine example relays RTP between two networks, also after a failover', async (t) => {
  if (!requireNamespaces(t) || !requireTool('rtpengine', t) || !requireTool('curl', t)) return;
  const site = new NamespaceSite(t, [11]);
  const relay = site.start('router', findTool('rtpengine')!, [
    ...[
      '-f',
      '-E',
      '--config-file=none',
      '--table=-1',
      '--listen-ng=127.0.0.1:2223',
      '--delete-delay=0',
    ],
    ...['--interface=public/203.0.113.1', '--interface=private/192.0.2.1', '--num-threads=1'],
  ]);
  const main = fileURLToPath(new URL('../../src/main.ts', import.meta.url));
  const peers = [1, 2].map((n) => {
    const file = site.write('router', `peer-${n}.yaml`, peerConfig(n));
    return site.start('router', process.execPath, [main, 'start', '-c', file]);
  });
  const [router, outside, inside] = [
    new SiteSockets(t, site, 'router'),
    new SiteSockets(t, site, 'outside'),
    new SiteSockets(t, site, 11),
  ];
  await site.run('router', 'sh', ['-c', 'echo 0 > /proc/sys/net/ipv4/ip_forward']);
  for (const machine of ['outside', 11] as const)
    await site.run(machine, findTool('ip')!, ['route', 'delete', 'default']);
  await assert.rejects(site.run('outside', findTool('ip')!, ['route', 'get', '192.0.2.11']));
  const caller = new Party(
    await router.bind('127.0.0.1', 5090),
    await outside.bind('203.0.113.2', 4000),
  );
  const pbx = new Party(
    await router.bind('127.0.0.1', 5091),
    await inside.bind('192.0.2.11', 4000),
  );
  const admin = (n: number, path: string): Promise<string> =>
    site
      .run('router', 'curl', ['-fs', '--noproxy', '*', `http://127.0.0.1:${7200 + n}${path}`])
      .catch(() => '');
  const status = async (n: number): Promise<{ calls?: number; ring?: { members: unknown[] } }> =>
    JSON.parse((await admin(n, '/status')) || '{}') as object;
  for (const n of [1, 2]) {
    await site.until(
      `peer-${n} is ready`,
      async () =>
        (await admin(n, '/readyz')) !== '' && (await status(n)).ring?.members.length === 2,
      90_000,
    );
  }
  const bothHear = (first: string, second: string): Promise<void> =>
    site.until(
      'RTP passes in both directions',
      () => [caller.talk(first, second), pbx.talk(second, first)].every(Boolean),
      20_000,
    );

  const target = 'sip:100@127.0.0.1:5060';
  const initial = {
    callId: 'media-1',
    localTag: 'caller',
    remoteTag: '',
    local: '<sip:ann@a.example>;tag=caller',
    remote: `<${target}>`,
    target,
    routes: [],
    sequence: 0,
    remoteSequence: -1,
  };
  const answer = await caller.request(site, initial, 'INVITE');
  assert.doesNotMatch(answer.body.toString(), /192\.0\.2\./);
  await bothHear('hello', 'world');

  await site.until(
    'the call has a replica',
    async () =>
      (await Promise.all([1, 2].map((n) => admin(n, '/metrics')))).every((text) =>
        /^sailring_sessions_uncopied\S* 0$/m.test(text),
      ),
    20_000,
  );
  const primary = (await status(1)).calls === 2 ? 1 : 2;
  assert.equal((await status(primary)).calls, 2, 'the primary counts both legs');
  peers[primary - 1]!.child.kill('SIGKILL');
  caller.peerPort = pbx.peerPort = 5063 - primary;

  // The PBX moves its media to another port, of which rtpengine must learn from the new primary.
  pbx.moveTo(await inside.bind('192.0.2.11', 4010));
  await pbx.request(site, dialogOfRequest(pbx.messages[0]!, 'pbx')!, 'INVITE');
  await bothHear('again', 'moved');

  await caller.request(site, dialogOfResponse(answer, 1)!, 'BYE');
  await site.until(
    'rtpengine has deleted the call',
    () => /media-1.*Final packet stats/.test(relay.output()),
    20_000,
  );
  await site.until('the PBX has a BYE', () => pbx.messages.some(({ method }) => method === 'BYE'));
});
