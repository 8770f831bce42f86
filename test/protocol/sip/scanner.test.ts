import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { namedIds } from '../../../src/protocol/sip/header-names.ts';
import {
  HeaderId,
  isBadResponse,
  parseSipMessage,
  routesOf,
  validateRequest,
  type SipMessage,
} from '../../../src/protocol/sip/index.ts';
import { parseAnyForm } from '../../../src/protocol/sip/parse.ts';
import { createScanner } from '../../../src/protocol/sip/scanner/instance.ts';
import * as layout from '../../../src/protocol/sip/scanner/layout.ts';
import { scanMessage } from '../../../src/protocol/sip/scanner/scan.ts';
import { requests } from './corpus.ts';
import { mutated } from './mutation.ts';
import { tortureBytes, tortureCases } from './torture-messages.ts';

const usual = [
  'SIP/2.0 200 OK',
  'Via: SIP/2.0/UDP 192.0.2.1:5060;branch=z9hG4bKsr1;rport;sr=a~b',
  'v: SIP/2.0/WSS a.invalid;received=[::1];rport=5;branch=z9hG4bK2, SIP/2.0/TCP b',
  'From: "Zo\xc3\xab; <a>" <sip:a@b;user=phone>;tag=1;x=y',
  'To: sip:c@d;TAG=2',
  'Call-ID: abc@192.0.2.1',
  'CSeq: 12 INVITE',
  'X-Other: \ta b ',
  'Route: <sips:u@h:1;LR;bekey=k;besig=s>, <sip:i>',
  'Route: <sip:j;beroute=r;lr=on>',
  'Content-Length: 0',
];
const usualRequest = usual.with(0, 'INVITE sip:c@d:5060;x SIP/2.0');

const bytesOf = (lines: readonly string[]) =>
  Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1');

/** Returns everything that a caller can learn from a message. */
function observed(message: SipMessage) {
  const { method, status, version, flaw, uriStart, uriEnd, headersStart, bodyStart } = message;
  const { callId, callIdHash64, hasMalformedCallId, fromTag, toTag, hasMalformedTag } = message;
  const { cseqNumber, cseqMethod, topVia, secondVia } = message;
  return JSON.stringify([
    { method, status, version, flaw, uriStart, uriEnd, headersStart, bodyStart },
    { callId, callIdHash64, hasMalformedCallId, fromTag, toTag, hasMalformedTag },
    { cseqNumber, cseqMethod, topVia, secondVia },
    message.text,
    routesOf(message),
    message.isRequest ? validateRequest(message) : isBadResponse(message),
    Object.values(HeaderId).map((id) => [message.line(id), message.isRepeated(id)]),
    Array.from({ length: message.lineCount }, (_, line) => [
      message.idOfLine(line),
      message.lineStart(line),
      message.valueStart(line),
      message.valueEnd(line),
      message.lineEnd(line),
    ]),
  ]);
}

/** Asserts that the scanner declines the bytes or agrees with the general parser. Returns whether it scanned them. */
function compare(bytes: Buffer): boolean {
  const scanned = scanMessage(bytes);
  if (scanned === undefined) return false;
  const general = parseAnyForm(bytes);
  assert.equal(observed(scanned), typeof general === 'string' ? general : observed(general));
  return true;
}

describe('The SIP scanner', () => {
  it('reads every field of a usual message', () => {
    const { input, scan, result } = createScanner()!;
    assert.equal(scan(bytesOf(usual).copy(input)), 1);
    for (const field of [
      'cseqNumber',
      'fromTagRange',
      'toTagRange',
      'callIdRange',
      'topVia',
      'secondVia',
      'routeCount',
    ] as const)
      assert.ok(result[layout[field]]! > 0, field);
    assert.ok(compare(bytesOf(usual)) && compare(bytesOf(usualRequest)));
  });

  it('knows each header name in any case, and no similar name', () => {
    for (const [name] of namedIds) {
      for (const written of [name, name.toUpperCase(), `${name}x`, `${name.slice(0, -1)}9`])
        assert.ok(compare(bytesOf(['SIP/2.0 200 OK', `${written}: 1`])), written);
    }
  });

  it('agrees with the general parser after any change of one byte', () => {
    const bytes = Array.from('\0\t\n\v\r\x1f !",-./09:;<=>?@AZ[\\]_`az{\x7f\x80\x85\xa0\xff');
    for (const [lines, changed] of [
      [usual, usual.length],
      [usualRequest, 1],
    ] as const) {
      const text = bytesOf(lines).toString('latin1');
      for (let at = 0; at < bytesOf(lines.slice(0, changed)).length; at++) {
        for (const middle of ['', ...bytes, ...bytes.map((byte) => byte + text[at]!)])
          compare(Buffer.from(text.slice(0, at) + middle + text.slice(at + 1), 'latin1'));
      }
    }
  });

  it('agrees with the general parser on combinations of parameters', async () => {
    const piece = fc.constantFrom(
      ...';tag ;tag=1 ;Branch ;branch=b ;rport ;rport=1 ;received=r = ; , " "a" \\ < > <a> :0 :65536 a ;lr ;lr> ;besig=s @h> ?'.split(
        ' ',
      ),
      ' ',
    );
    const starts = fc.constantFrom(
      'Via: SIP/2.0/UDP h',
      'From: ',
      'To: <a>',
      'To: a',
      'Route: <sip:a',
      'Route: <sip:a>,<sip:b',
    );
    const line = fc
      .tuple(starts, fc.array(piece, { maxLength: 4 }))
      .map((parts) => parts.flat().join(''));
    const property = fc.property(fc.array(line, { maxLength: 4 }), (lines) =>
      compare(bytesOf(['SIP/2.0 200 OK', ...lines])),
    );
    await fc.assert(property, { numRuns: 10_000 });
  });

  it('agrees with the general parser on real, torture and mutated messages', async () => {
    const messages = [
      ...Object.values(requests),
      ...tortureCases.map(({ file }) => tortureBytes(file)),
    ];
    const samples = await fc.sample(mutated(messages, 3), { numRuns: 5_000 });
    assert.ok([...messages, ...samples].filter(compare).length > 500);
  });

  it('does not complete a truncated message with the rest of an earlier one', () => {
    for (const bytes of [bytesOf(usual), bytesOf(usualRequest)]) {
      for (let length = 0; length < bytes.length; length++) {
        assert.ok(scanMessage(bytes));
        assert.equal(scanMessage(bytes.subarray(0, length)), undefined);
      }
    }
  });

  it('leaves headers beyond its memory to the general parser', () => {
    const room = layout.inputBytesMax - bytesOf([...usual, 'A: ']).length;
    for (const excess of [0, 1]) {
      const many = Array<string>(layout.linesMax - usual.length + 1 + excess).fill('A: b');
      for (const lines of [many, [`A: ${'b'.repeat(room + excess)}`]]) {
        const bytes = Buffer.concat([bytesOf([...usual, ...lines]), Buffer.alloc(20_000, 'c')]);
        assert.equal(compare(bytes), excess === 0);
        assert.ok(parseSipMessage(bytes).ok);
      }
    }
  });

  it('reads any number of Routes', () => {
    for (const count of [layout.routesMax, layout.routesMax + 1, layout.routesMax + 2]) {
      const routes = Array.from({ length: count }, (_, index) => `<sip:h${index};lr>`);
      for (const separator of [',', '\r\nRoute: '])
        assert.ok(compare(bytesOf(['BYE sip:a SIP/2.0', `Route: ${routes.join(separator)}`])));
    }
  });

  it('is not needed in a process without WebAssembly', () => {
    // Node itself needs WebAssembly to load TypeScript, so the global is removed after the first import.
    const url = (file: string) =>
      JSON.stringify(import.meta.resolve(`../../../src/protocol/sip/${file}`));
    const script = `await import(${url('token.ts')});
      delete globalThis.WebAssembly;
      const { scanMessage } = await import(${url('scanner/scan.ts')});
      const { parseSipMessage } = await import(${url('parse.ts')});
      const bytes = Buffer.from(process.argv[1]);
      process.stdout.write(scanMessage(bytes) + ' ' + parseSipMessage(bytes).message.callId);`;
    const output = execFileSync(process.execPath, [
      '--input-type=module',
      '-e',
      script,
      bytesOf(usual).toString(),
    ]);
    assert.equal(output.toString(), 'undefined abc@192.0.2.1');
  });
});
