import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { textOf } from '../../src/proxy/media/ng-codec.ts';
import { run } from '../cli/recorded-output.ts';
import { NamespaceSite } from '../support/namespace-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { SiteEngine } from '../support/site-engine.ts';
import { SiteSockets } from '../support/site-sockets.ts';
import { requireTool } from '../support/tools.ts';

const sdp =
  'v=0\r\no=- 1 1 IN IP4 192.0.2.1\r\ns=-\r\nt=0 0\r\nm=audio 4000 RTP/AVP 0\r\nc=IN IP4 192.0.2.1\r\n';

it('rtpengine starts from the files of sailring init, and gives each side its address', async (t) => {
  if (!requireNamespaces(t) || !requireTool('rtpengine', t)) return;
  const site = new NamespaceSite(t, [11, 12]);
  const output = join(site.folder, 'generated');
  const line =
    'h11=192.0.2.11 h12=192.0.2.12 --floating 192.0.2.10 --sip-server self:5062 --rtpengine-nat h12=203.0.113.12';
  assert.equal((await run(['init', '-o', output, ...line.split(' ')])).err, '');
  const control = await new SiteSockets(t, site, 'router').bind('192.0.2.1');
  for (const [host, outside] of [
    [11, '192.0.2.11'],
    [12, '203.0.113.12'],
  ] as const) {
    const config = readFileSync(join(output, `h${host}/rtpengine.conf`), 'utf8');
    const engine = new SiteEngine(site, host, config, control);
    await engine.start();
    const offer = async (...direction: string[]): Promise<string | undefined> => {
      const reply = await engine.send({
        command: 'offer',
        'call-id': direction.join(),
        'from-tag': 'a',
        sdp,
        direction,
      });
      return /^c=IN IP4 (\S+)/m.exec(textOf(reply['sdp']))?.[1];
    };
    assert.equal(await offer('private', 'public'), outside);
    assert.equal(await offer('public', 'private'), `192.0.2.${host}`);
    assert.doesNotMatch(engine.process!.output(), /'ping'/);
  }
});
