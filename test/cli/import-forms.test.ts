import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { translate } from '../../src/cli/import/translation.ts';
import { readProperties } from '../../src/cli/import/properties.ts';

/** Keys and values, and the lines of repeated ones that count. */
function read(text: string): unknown[] {
  const faults: never[] = [];
  const settings = readProperties(text, faults);
  assert.deepEqual(faults, []);
  return settings.map(({ key, value, overriddenBy }) =>
    overriddenBy === undefined ? [key, value] : [key, value, overriddenBy],
  );
}

describe('Java properties', () => {
  for (const [what, text, expected] of [
    ['an equals sign', 'host=a', [['host', 'a']]],
    ['a colon', 'host: a', [['host', 'a']]],
    ['blanks', '  host \t a  ', [['host', 'a']]],
    ['blanks around a sign', 'host = a=b', [['host', 'a=b']]],
    ['no value', 'host', [['host', '']]],
    ['comments', '# host=a\n  ! host=b\n// host=c\n\nhost=d', [['host', 'd']]],
    [
      'continued lines',
      'list=a,\\\n   b,\\\r\n\tc\nhost=d',
      [
        ['list', 'a,b,c'],
        ['host', 'd'],
      ],
    ],
    ['a comment that ends like one', '# a\\\nhost=b', [['host', 'b']]],
    [
      'backslashes at the end',
      'host=a\\\\\nport=1',
      [
        ['host', 'a\\'],
        ['port', '1'],
      ],
    ],
    ['a last line that goes on', 'host=a\\', [['host', 'a']]],
    ['characters by number', 'h\\u006fst=\\u00e9\\t\\=\\z', [['host', 'é\t=z']]],
    ['signs in a key', 'a\\=b\\ c=d', [['a=b c', 'd']]],
    [
      'line ends of all systems',
      'a=1\r\nb=2\rc=3\n',
      [
        ['a', '1'],
        ['b', '2'],
        ['c', '3'],
      ],
    ],
    [
      'a repeated key',
      'a=1\nb=2\na=3',
      [
        ['a', '1', 3],
        ['b', '2'],
        ['a', '3'],
      ],
    ],
  ] as const)
    it(`have ${what}`, () => {
      assert.deepEqual(read(text), expected);
    });
});

function report(file: string): string[] {
  const result = translate(file, '');
  assert.ok(result.ok, JSON.stringify(result));
  return result.report.map(({ line, text }) => `${line} ${text}`);
}

describe('the file of a balancer', () => {
  it('may be XML', () => {
    const xml = `<?xml version="1.0" encoding="UTF-8"?>
<load-balancer-properties>
  <common><host>127.0.0.1</host><host>10.0.0.1</host></common>
  <sip>
    <external><udpPort>5061</udpPort><tcpPort>0</tcpPort><host/></external>
    <internal><udpPort>5065</udpPort><tcpPort>5066</tcpPort></internal>
    <algorithm><httpAffinityKey>room</httpAffinityKey></algorithm>
    <routingRulesIpv4><rule><ipPattern>a</ipPattern></rule><rule><ipPattern>b</ipPattern></rule></routingRulesIpv4>
  </sip>
  <sipStack><property><key>javax.sip.STACK_NAME</key><value>x</value></property></sipStack>
  <heartbeat configclass="org.example.Rmi"/>
</load-balancer-properties>`;
    const result = translate(xml, '');
    assert.ok(result.ok);
    const yaml = result.file.lines.map((line) => line.text).join('\n');
    assert.match(
      yaml,
      /listeners: .*\n {4}- \{ transport: udp, address: 127\.0\.0\.1, port: 5061 \}\n {4}- \{ transport: tcp, address: 127\.0\.0\.1, port: 5066, type: internal \}\n {2}internal: .*port: 5065/u,
    );
    assert.match(yaml, /affinityKeys: \[room\]/u);
    const told = report(xml);
    assert.equal(told.length, 12);
    assert.equal(told[1], '3 common.host: not needed: the same key in line 3 takes precedence');
    assert.match(told.join('\n'), /^5 sip\.external\.udpPort: imported/mu);
    assert.match(told.join('\n'), /^10 javax\.sip\.STACK_NAME: not needed/mu);
    assert.match(told.join('\n'), /^11 heartbeat\.configclass: replaced/mu);
    assert.doesNotMatch(told.join('\n'), /unknown/u);
  });

  it('is refused where it is broken XML', () => {
    const result = translate('<a>\n<host>1</hst>\n</a>', '');
    assert.ok(!result.ok);
    assert.equal(result.faults[0]!.line, 2);
  });
});
