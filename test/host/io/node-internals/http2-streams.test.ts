import assert from 'node:assert/strict';
import { once } from 'node:events';
import { it } from 'node:test';
import { copyStreamTables } from '../../../../src/host/io/node-internals/http2-streams.ts';
import { dial } from '../http/http2-rig.ts';
import { startHttp2Origin } from '../upstream-http/http2-rig.ts';

it('pending and open HTTP/2 streams complete although their tables are copied', async (t) => {
  const copied: boolean[] = [];
  const origin = await startHttp2Origin(t, (stream) => {
    copied.push(copyStreamTables(stream.session!), copyStreamTables(session));
    stream.end('hello');
  });
  const session = dial(t, origin.port);
  const request = session.request();
  copied.push(copyStreamTables(session));
  assert.deepEqual(await request.setEncoding('utf8').toArray(), ['hello']);
  // A session closes only when its tables are empty.
  session.close();
  await once(session, 'close');
  assert.deepEqual(copied, [true, true, true]);
});
