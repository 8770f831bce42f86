import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hepLimits } from '../../../../src/host/features/hep/limits.ts';
import { HepPackets } from '../../../../src/host/features/hep/packets.ts';
import type { SocketTransport } from '../../../../src/host/io/sip-mirror.ts';
import { readHep } from '../../../support/hep.ts';
import { request } from '../../../support/sip-text.ts';

const message = request({ body: 'v=0' });
const client = { address: '192.0.2.17', port: 5_070 };
const peer = { address: '198.51.100.1', port: 5_060 };
const atMs = 1_797_750_951_337.25;
const packets = new HepPackets({ captureId: 2_001, node: 'peer-1', password: 'secret' });

describe('A message as a packet of HEP version 3', () => {
  it('has these bytes', () => {
    const hex = [
      '48455033 006d',
      '0000 0001 0007 02',
      '0000 0002 0007 11',
      '0000 0003 000a c0000211',
      '0000 0004 000a c6336401',
      '0000 0007 0008 13ce',
      '0000 0008 0008 13c4',
      '0000 0009 000a 6b2780a7',
      '0000 000a 000a 00052562',
      '0000 000b 0007 01',
      '0000 000c 000a 00000001',
      '0000 0013 0007 61',
      '0000 000f 0009 414243',
    ];
    const written = new HepPackets({ captureId: 1, node: 'a' });
    const packet = written.write(Buffer.from('ABC'), 'udp', client, peer, atMs);
    assert.equal(packet.toString('hex'), hex.join('').replaceAll(' ', ''));
  });

  for (const [transport, protocol] of [
    ['udp', 17],
    ['tcp', 6],
    ['ws', 6],
    ['tls', 22],
    ['wss', 22],
  ] as const satisfies readonly (readonly [SocketTransport, number])[])
    it(`says ${protocol} for ${transport}`, () => {
      assert.deepEqual(readHep(packets.write(message, transport, client, peer, atMs)), {
        family: 2,
        protocol,
        from: '192.0.2.17:5070',
        to: '198.51.100.1:5060',
        atMs,
        type: 1,
        captureId: 2_001,
        password: 'secret',
        node: 'peer-1',
        payload: message.toString('latin1'),
      });
    });

  const v4 = '00000000000000000000ffff';
  for (const [from, to, family, source, target] of [
    ['2001:db8::17', 'fe80::1%eth0', 10, `20010db8${'0'.repeat(22)}17`, `fe80${'0'.repeat(27)}1`],
    // Behind a PROXY header.
    ['2001:db8::17', '192.0.2.1', 10, `20010db8${'0'.repeat(22)}17`, `${v4}c0000201`],
    ['192.0.2.17', '::1', 10, `${v4}c0000211`, `${'0'.repeat(31)}1`],
    // A socket on both families writes IPv4 so.
    ['::ffff:192.0.2.17', '::ffff:192.0.2.1', 2, '192.0.2.17', '192.0.2.1'],
    ['', '192.0.2.1', 2, '0.0.0.0', '192.0.2.1'],
  ] as const)
    it(`takes the addresses "${from}" and "${to}"`, () => {
      const ends = [from, to].map((address) => ({ address, port: 1 }));
      const packet = readHep(packets.write(message, 'udp', ends[0]!, ends[1]!, atMs));
      assert.deepEqual(
        [packet.family, packet.from, packet.to],
        [family, `${source}:1`, `${target}:1`],
      );
      assert.equal(packet.payload, message.toString('latin1'));
    });

  it('loses its end where no datagram would hold it', () => {
    const large = request({ body: 'x'.repeat(hepLimits.packetBytesMax) });
    const packet = packets.write(large, 'tcp', client, peer, atMs);
    assert.equal(packet.length, hepLimits.packetBytesMax);
    const { payload } = readHep(packet);
    assert.ok(payload.length > 65_000 && large.toString('latin1').startsWith(payload));
  });
});
