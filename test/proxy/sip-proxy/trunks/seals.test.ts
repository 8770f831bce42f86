import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { Stamper } from '../../../../src/cluster/routing/stamp.ts';
import { matchesHeader } from '../../../../src/protocol/sip/index.ts';
import { pack, unpack } from '../../../../src/proxy/sip-proxy/trunks/border/packing.ts';
import { open, seal } from '../../../../src/proxy/sip-proxy/trunks/border/seals.ts';

const stamperOf = (...secrets: string[]) =>
  new Stamper(secrets.map((id) => ({ id, secret: Buffer.from(id) })));
const place = { kind: 'route', callId: 'a', hostPort: 'sip.example.com:5060' } as const;
const routes = [
  '<sip:sip.example.com:5060;lr;fe=abcdefghijk~~~~acme>',
  '<sip:[fd00::1]:5070;transport=tcp;lr;bekey=k_1;beroute=pbx-1;fe=abcdefghijk%>',
];

describe('a seal', () => {
  it('holds any text', async () => {
    const piece = fc.oneof(
      fc.constantFrom(
        '_9',
        '_-',
        ';lr',
        ';rport=',
        '10.0.0.21',
        'server-1',
        'a.example',
        ' ',
        '\n',
      ),
      fc.nat(30).map((n) => `;long-word-${n};long-word-${n};`),
      fc.nat(255).map((code) => String.fromCharCode(code)),
    );
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 80, size: 'max' }), (pieces) => {
        const packed = pack(pieces.join(''), ['', 'a.example']);
        assert.match(packed, /^[\w-]*$/u);
        assert.equal(unpack(packed, ['', 'a.example']), pieces.join(''));
      }),
    );
  });

  it('keeps its format, which running calls depend on', () => {
    assert.equal(
      seal(routes, place, stamperOf('old')),
      'HYNwOob1RVaQvAlMH4x0v7ZDJDPxal7df44yPPBzLbbbh2nY3VF1Tu9o7Q8_hWuuejSb4Frzg0lr5ydeUQLkA',
    );
  });

  it('opens with any configured stamp key, and with no other', () => {
    const sealed = seal(routes, place, stamperOf('old', 'new'));
    assert.deepEqual(open(sealed, place, stamperOf('new', 'old')), routes);
    assert.equal(open(sealed, place, stamperOf('new')), undefined);
  });

  it('signs no stamp that was not signed before', () => {
    const stamper = stamperOf('old');
    const stamp = ';bekey=k;beroute=pbx-2';
    const sealed = seal([`${stamp}\r`, `${stamp};besig=old.x`], place, stamper);
    assert.deepEqual(open(sealed, place, stamper), [stamp, `${stamp};besig=old.x`]);
  });

  it('opens neither in another header or call nor after a change', () => {
    const stamper = stamperOf('old');
    const sealed = seal(routes, place, stamper);
    assert.equal(open(sealed, { ...place, kind: 'contact' }, stamper), undefined);
    assert.equal(open(sealed, { ...place, callId: 'b' }, stamper), undefined);
    for (let at = 0; at < sealed.length; at++)
      for (const other of ['', 'é', sealed[at] === 'A' ? 'B' : 'A'])
        assert.equal(
          open(sealed.slice(0, at) + other + sealed.slice(at + 1), place, stamper),
          undefined,
        );
  });
});

it('a wildcard matches any text, but no header that a call needs', () => {
  const names = ['X-A', 'x_fs_id', 'X', 'P-Hint', 'Path', 'Proxy-Authorization', 'v', 'Contact'];
  const matched = (pattern: string) => names.filter((name) => matchesHeader(pattern, name)).join();
  assert.equal(matched('x-*'), 'X-A,x_fs_id');
  assert.equal(matched('*-FS-*d'), 'x_fs_id');
  assert.equal(matched('X-*-A'), '');
  assert.equal(matched('*'), 'X-A,x_fs_id,X,P-Hint');
  assert.equal(matched('proxy-authorization'), 'Proxy-Authorization');
});
