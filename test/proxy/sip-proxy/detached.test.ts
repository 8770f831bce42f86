import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { detached, type SipRequest } from '../../../src/proxy/sip-proxy/request.ts';
import { parsed } from '../../support/pipeline-parts.ts';
import { request } from '../../support/sip-text.ts';

describe('a request that the peer stores', () => {
  it('keeps no larger buffer alive than its own bytes', () => {
    const message = parsed(request());
    const { bytes } = detached({ message } as SipRequest).message;
    assert.deepEqual(bytes, message.bytes);
    assert.equal(bytes.buffer.byteLength, bytes.length);
  });
});
