import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Server } from '../../../src/base/server.ts';
import { heartbeat } from '../../../src/proxy/sip-proxy/heartbeat.ts';

function request(body: string, change: (text: string) => string = (text) => text): Buffer {
  const lines = [
    'OPTIONS sip:balancer@10.0.0.1:5065 SIP/2.0',
    'Via: SIP/2.0/UDP 10.0.0.21:5080;branch=z9hG4bK1',
    'From: <sip:node@10.0.0.21>;tag=1',
    'To: <sip:balancer@10.0.0.1>',
    'Call-ID: beat-1',
    'CSeq: 1 OPTIONS',
    'Mobicents-Heartbeat: 1',
    `Content-Length: ${body.length}`,
    '',
    body,
  ];
  return Buffer.from(change(lines.join('\r\n')));
}

const sip = { host: '10.0.0.21', port: 5080, transport: 'udp' } as const;

describe('a heartbeat by SIP', () => {
  const bodies: readonly (readonly [string, Partial<Server>])[] = [
    ['tcpPort=5080\r\nudpPort=5080\r\nhostname=third\r\nip=10.0.0.21', { sip }],
    ['# by java\nip: 10.0.0.21\nudpPort 5080\n', { sip }],
    ['udpPort=5080\nip=127.0.0.1', { sip }],
    ['udpPort=5080\nip=0.0.0.0', { sip }],
    ['udpPort=5080', { sip }],
    ['tcpPort=5080', { sip: { ...sip, transport: 'tcp' } }],
    [
      'udpPort=5080\nhttpPort=8080\njvmRoute=node-1\nversion=2\nGRACEFUL_SHUTDOWN=true',
      {
        sip,
        http: { host: '10.0.0.21', port: 8080 },
        jvmRoute: 'node-1',
        group: '2',
        status: 'draining',
      },
    ],
    ['udpPort=5080\nversion=0\njvmRoute=a b', { sip }],
  ];
  for (const [body, wanted] of bodies)
    it(`says where the server is: ${JSON.stringify(body)}`, () => {
      const { server, answer } = heartbeat(request(body), '10.0.0.21') ?? {};
      assert.deepEqual(server, { name: '10.0.0.21_5080', weight: 1, ...wanted });
      assert.match(String(answer), /^SIP\/2\.0 200 OK\r\nVia: SIP\/2\.0\/UDP 10\.0\.0\.21:5080;/);
    });

  it('names an IPv6 address so that a name can hold it', () => {
    const { server } = heartbeat(request('ip=2001\\:db8\\:\\:1\nudpPort=5080'), '::1') ?? {};
    assert.equal(server?.name, '2001-db8--1_5080');
    assert.equal(server.sip?.host, '2001:db8::1');
  });

  it('is refused when it names no port', () => {
    for (const body of ['', 'ip=10.0.0.21', 'udpPort=0', 'udpPort=99999', '\0\xff=\\']) {
      const beat = heartbeat(request(body), '10.0.0.21');
      assert.equal(beat?.server, undefined);
      assert.match(String(beat?.answer), /^SIP\/2\.0 400 Heartbeat Without /);
    }
  });

  it('comes by INFO and under its later name, too', () => {
    const renamed = (text: string): string =>
      text.replaceAll('OPTIONS', 'INFO').replace('Mobicents-Heartbeat', 'restcomm-heartbeat');
    assert.notEqual(heartbeat(request('udpPort=5080', renamed), '10.0.0.21'), undefined);
  });

  const others: readonly (readonly [string, string, string])[] = [
    ['an OPTIONS without the header', 'Mobicents-Heartbeat', 'X-Any'],
    ['a header that resembles it', 'Mobicents-Heartbeat', 'X-Heartbeat'],
    ['an INVITE', 'OPTIONS', 'INVITE'],
    ['no SIP', ' SIP/2.0\r\n', '\r\n'],
  ];
  for (const [name, from, to] of others)
    it(`is not ${name}`, () => {
      const change = (text: string): string => text.replaceAll(from, to);
      assert.equal(heartbeat(request('udpPort=5080', change), '10.0.0.21'), undefined);
    });
});
