import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { readRulesText, rulesDigest, rulesText } from '../../../../src/host/io/rules/index.ts';
import { section, sip, toolsOf } from '../../../protocol/dcr/request.ts';

const rules = section('sip', '<header name="Größe" return="request.Größe"><exist/></header>');
const declared = (encoding: string): string =>
  `<?xml version="1.0" encoding="${encoding}"?>${rules}`;
const plain = rules.replaceAll('Größe', 'Size');
const message = sip('INVITE sip:a@b SIP/2.0\nSize: 5\nCall-ID: 1');

function textOf(bytes: Buffer): string {
  const read = rulesText(bytes);
  return read.ok ? read.text : read.problem.message;
}

describe('the text of rules that clusters keep', () => {
  it('is that of the file, with the same digest', () => {
    for (const text of [plain, `\ufeff${plain}`, declared('UTF-8').replaceAll('Größe', 'Size')]) {
      const bytes = Buffer.from(text);
      assert.equal(textOf(bytes), text);
      const read = readRulesText(text, 'rules', toolsOf());
      assert.ok(read.ok);
      assert.equal(read.digest, rulesDigest(bytes));
      assert.equal(read.rules.sipKey(message), '5');
    }
  });

  it('is converted from any encoding that the file may have', () => {
    for (const bytes of [
      Buffer.from(declared('iso-8859-1'), 'latin1'),
      Buffer.from(declared('windows-1252'), 'latin1'),
      Buffer.from(declared('UTF-16')),
    ]) {
      assert.equal(textOf(bytes), declared('UTF-8'));
    }
    const wide = Buffer.from(`\ufeff${declared('UTF-16')}`, 'utf16le');
    for (const bytes of [wide, Buffer.from(wide).swap16()])
      assert.equal(textOf(bytes), `\ufeff${declared('UTF-8')}`);
  });

  it('is refused when nobody knows its encoding', () => {
    assert.equal(textOf(Buffer.from(declared('EBCDIC-X'))), 'unsupported encoding EBCDIC-X');
  });

  it('loads with its digest if it was sent as UTF-16 without a byte order mark', () => {
    const wide = Buffer.from(plain, 'utf16le');
    for (const bytes of [wide, Buffer.from(wide).swap16()]) {
      const read = readRulesText(bytes.toString(), 'rules', toolsOf());
      assert.ok(read.ok);
      assert.equal(read.digest, rulesDigest(bytes));
      assert.equal(read.rules.sipKey(message), '5');
    }
    assert.ok(!readRulesText(plain.replace('Size', 'Si\0ze'), 'rules', toolsOf()).ok);
  });

  it('is refused with its faults, and their places', () => {
    const read = readRulesText(`${plain}\n<x/>`, 'my.xml', toolsOf());
    assert.ok(!read.ok);
    assert.deepEqual([read.errors[0]!.file, read.errors[0]!.line], ['my.xml', 2]);
  });

  it('is refused when it was no UTF-8, rather than read as something else', () => {
    const broken = readRulesText(Buffer.from(rules, 'latin1').toString(), 'r', toolsOf());
    assert.ok(!broken.ok);
    assert.match(broken.errors[0]!.text, /not UTF-8/);
    const other = readRulesText(declared('ISO-8859-1'), 'r', toolsOf());
    assert.ok(!other.ok);
    assert.match(other.errors[0]!.text, /declares ISO-8859-1/);
  });
});
