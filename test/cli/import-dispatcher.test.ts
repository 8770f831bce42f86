import assert from 'node:assert/strict';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { dispatcherAlgorithms } from '../../src/cli/import/dispatcher/algorithms.ts';
import { type Config, loadConfig } from '../../src/host/config/index.ts';
import { rulesOf, sip } from '../protocol/dcr/request.ts';
import { run } from './recorded-output.ts';

const root = mkdtempSync(join(tmpdir(), 'sailring-dispatcher-'));
after(() => {
  rmSync(root, { recursive: true });
});

async function attempt(
  content: string | Buffer,
  options: readonly string[] = [],
): Promise<{ exitCode: number; err: string; folder: string }> {
  const folder = mkdtempSync(join(root, 'case-'));
  writeFileSync(join(folder, 'd.list'), content);
  const { exitCode, err } = await run([
    'import',
    join(folder, 'd.list'),
    '-o',
    join(folder, 'peer.yaml'),
    ...options,
  ]);
  return { exitCode, err: err.replaceAll(`${folder}/`, ''), folder };
}

async function imported(
  content: string | Buffer,
  ...options: string[]
): Promise<{ config: Config; report: string; rules: string }> {
  const { exitCode, err, folder } = await attempt(content, options);
  assert.equal(exitCode, 0, err);
  const loaded = loadConfig(join(folder, 'peer.yaml'));
  assert.ok(loaded.ok);
  return {
    config: loaded.config,
    report: err,
    rules: readFileSync(join(folder, 'pools.xml'), 'utf8'),
  };
}

const shares = ({ instances }: Config): unknown[] =>
  instances.list.map(({ priority, weight, callsMax }) => [priority, weight, callsMax]);
const invite = sip(
  'INVITE sip:b@b.example;x=1 SIP/2.0\nFrom: <sip:a@a>;tag=1\nTo: <sip:c@c>\nCall-ID: 1\nCSeq: 1 INVITE',
);

describe('sailring import of a dispatcher list', () => {
  it('converts sets to pools, and selects the lowest set', async () => {
    const { config, rules, report } = await imported(
      '# servers\n10 sips:B.example\n2\tsip:u:secret@10.0.0.1;Transport=TCP 0 0 duid=pbx;socket=udp:10.0.0.9:5060 # main\n2 sip:[2001:db8::1]:5080 0 0 duid=pbx\n',
    );
    assert.deepEqual(
      config.instances.list.map(({ name, pool, sip: at }) => [
        name,
        pool,
        at?.host,
        at?.port,
        at?.transport,
      ]),
      [
        ['pbx', 'set-2', '10.0.0.1', 5060, 'tcp'],
        ['set-2-2', 'set-2', '2001:db8::1', 5080, 'udp'],
        ['set-10-1', 'set-10', 'b.example', 5061, 'tls'],
      ],
    );
    assert.equal(config.sip.listeners[0]!.address, '10.0.0.9');
    assert.equal(rulesOf(rules).sipPool?.(invite), 'set-2');
    assert.match(report, /^d\.list:3: set 2, .*attributes not imported: socket$/m);
    assert.doesNotMatch(report, /secret/);
  });

  const list =
    '1 sip:10.0.0.1 0 5 weight=70;rweight=1;maxload=20\n1 sip:10.0.0.2 0 10 weight=30;rweight=2\n1 sip:10.0.0.3 0 5\n';
  for (const [options, expected] of [
    [
      [],
      [
        [2, 0.667, 20],
        [1, 1.33, undefined],
        [3, 1, undefined],
      ],
    ],
    [
      ['--algorithm', '4'],
      [
        [1, 1, undefined],
        [1, 1, undefined],
        [1, 1, undefined],
      ],
    ],
    [
      ['--algorithm', '8'],
      [
        [3, 1, undefined],
        [1, 1, undefined],
        [2, 1, undefined],
      ],
    ],
    [
      ['--algorithm', '9'],
      [
        [1, 1.4, undefined],
        [1, 0.6, undefined],
        [2, 1, undefined],
      ],
    ],
    [
      ['--algorithm', '10'],
      [
        [1, 1, 20],
        [1, 1, undefined],
        [1, 1, undefined],
      ],
    ],
  ] as const)
    it(`imports the columns that count with the options [${options.join(' ')}]`, async () => {
      assert.deepEqual(shares((await imported(list, ...options)).config), expected);
    });

  it('writes a rule for each algorithm that hashes a URI', async () => {
    const keys: unknown[] = [];
    for (const number of dispatcherAlgorithms.keys())
      keys.push(
        rulesOf((await imported(list, '--algorithm', String(number))).rules).sipKey(invite),
      );
    assert.deepEqual(keys.slice(0, 5), [null, 'a@a', 'c@c', 'b@b.example', null]);
  });

  it('hashes the user and the host of a URI, and nothing else', async () => {
    const rules = rulesOf((await imported(list, '--algorithm', '2')).rules);
    const uris = [
      'sip:c@C.example:5060;user=phone',
      'sips:c@c.example',
      'sip:c.example',
      'tel:+12',
    ];
    assert.deepEqual(
      uris.map((uri) =>
        rules.sipKey(
          sip(
            `INVITE sip:b SIP/2.0\nFrom: <sip:a@a>;tag=1\nTo: <${uri}>\nCall-ID: 1\nCSeq: 1 INVITE`,
          ),
        ),
      ),
      ['c@c.example', 'c@c.example', 'c.example', '+12'],
    );
  });

  for (const [what, algorithm, weights, expected] of [
    ['gives the first line what is left of 100', '9', [10, 30], [1.4, 0.6]],
    ['cuts off what exceeds 100', '9', [50, 50, 75], ['backup', 0.5, 1.5]],
    ['gives everything to a last line without a weight', '9', [50, 0], ['backup', 1]],
    ['keeps the ratio of very different weights', '11', [1, 100], [0.1, 10]],
  ] as const)
    it(`${what} with algorithm ${algorithm}`, async () => {
      const lines = weights.map(
        (one, at) => `1 sip:10.0.0.${at + 1} 0 0 weight=${one};rweight=${one}`,
      );
      const { config } = await imported(lines.join('\n'), '--algorithm', algorithm);
      assert.deepEqual(
        config.instances.list.map(({ priority, weight }) => (priority === 1 ? weight : 'backup')),
        expected,
      );
    });

  it('follows the flags', async () => {
    const { config } = await imported(
      '1 sip:10.0.0.1 1\n1 sip:10.0.0.2 4\n1 sip:10.0.0.3 9\n2 sip:a.example 16',
    );
    assert.deepEqual(
      config.instances.list.map(({ name }) => name),
      ['set-1-3'],
    );
    assert.equal(config.pools?.['set-1']?.health?.probeUp, true);
    assert.match(JSON.stringify(config.instances.dns), /_sip\._udp\.a\.example/);
  });

  it('shares an address through a fallback only if no call can leave its set', async () => {
    const { config, report } = await imported(
      '1 sip:a\n1 sip:b\n2 sip:A:5060\n2 sip:b\n3 sip:a\n3 sip:c',
    );
    assert.deepEqual(config.pools, { 'set-1': {}, 'set-2': { fallback: 'set-1' }, 'set-3': {} });
    assert.match(report, /^d\.list:5: .*line 1 has the same address.*second SIP port$/m);
  });

  it('avoids the ports of servers on the same machine', async () => {
    const { config } = await imported('1 sip:127.0.0.1\n1 sip:127.0.0.1:5070');
    assert.deepEqual([config.sip.listeners[0]!.port, config.sip.internal.port], [5062, 5072]);
  });

  it('rejects a file in Windows-1252 at the first character that is not UTF-8', async () => {
    const { exitCode, err } = await attempt(Buffer.from('1 sip:192.0.2.21\n# Zürich', 'latin1'));
    assert.equal(exitCode, 1);
    assert.match(err, /^d\.list:2:4: error: .* not valid UTF-8.*save the file as UTF-8/u);
  });

  it('reads a file that Windows saved as UTF-16', async () => {
    const { config } = await imported(
      Buffer.from(`\ufeff${list.replaceAll('\n', '\r\n')}`, 'utf16le'),
    );
    assert.equal(config.instances.list.length, 3);
  });

  for (const [content, error] of [
    ['1 sip:a\nsip:b', /^d\.list:2: error: expected a set number/],
    ['1 sip:${HOST}:5060', /^d\.list:1: error: .*replace the placeholder/],
    ['1 sip:a:70000', /^d\.list:1: error: .*valid host and port/],
    ['1 sip:a 0 0 weight=1,5', /^d\.list:1: error: .*weight is not a whole number/],
    ['1 sip:a 0 0 50', /^d\.list:1: error: .*at most two whole numbers/],
    ['# 1 sip:a', /^d\.list: error: the list has no usable destination/],
  ] as const)
    it(`rejects ${JSON.stringify(content)} and writes nothing`, async () => {
      const { exitCode, err, folder } = await attempt(content);
      assert.equal(exitCode, 1);
      assert.match(err, error);
      assert.ok(!existsSync(join(folder, 'peer.yaml')));
    });
});

describe('sailring import of a dispatcher dump', () => {
  const [a, b] = ['sip:10.0.0.1:5080;transport=tcp', 'sip:10.0.0.2'];
  const attrs = 'duid=a;weight=5';
  const columns = 'id,setid,destination,flags,priority,attrs,description';
  const csv = `7,1,${a},8,0,${attrs},"old, ""big""\nPBX"\n8,1,${b},0,0,NULL,\n`;
  const destinations = [
    { DEST: { URI: b, FLAGS: 'AX', PRIORITY: 0 } },
    { DEST: { URI: a, FLAGS: 'AP', PRIORITY: 0, ATTRS: { BODY: attrs, DUID: 'a' } } },
  ];
  const rpc = { NRSETS: 1, RECORDS: [{ SET: { ID: 1, TARGETS: destinations } }] };
  const dumps = {
    mysqldump: `-- MySQL dump 10.13\nCREATE TABLE \`dispatcher\` (\n  \`id\` int(10) unsigned,\n  \`setid\` int(11),\n  \`destination\` varchar(192) DEFAULT '',\n  \`flags\` int,\n  \`priority\` int,\n  \`attrs\` varchar(128),\n  \`description\` varchar(64),\n  PRIMARY KEY (\`id\`)\n) ENGINE=InnoDB;\nINSERT INTO \`dispatcher\` VALUES (7,1,'${a}',8,0,'${attrs}','Bob\\'s (old), PBX'),(8,1,'${b}',0,0,'','');\nINSERT INTO \`subscriber\` VALUES (1,2,'sip:10.0.0.3');\n`,
    'pg_dump with COPY': `COPY public.dispatcher (${columns}) FROM stdin;\n7\t1\t${a}\t8\t0\t${attrs}\tPBX\n8\t1\t${b}\t0\t0\t\\N\t\n\\.\n`,
    'INSERT with named columns': `insert into public.dispatcher (attrs, destination, setid, flags)\nvalues ('${attrs}', '${a}', 1, 8),\n(NULL, '${b}', 1, 0);`,
    'sqlite3 .dump': `INSERT INTO dispatcher VALUES(7,1,'${a}',8,0,'${attrs}','Bob''s c:\\');\nINSERT INTO dispatcher VALUES(8,1,'${b}',0,0,'',replace('a\\nb','\\n',char(10)));\n`,
    CSV: `${columns}\n${csv}`,
    'CSV without column names': csv,
    'CSV with the column "attributes"': `${columns.replace('attrs', 'attributes')}\n${csv}`,
    'CSV from a spreadsheet': `Servers;;;\nDestination;SetID;Flags;Attrs\n"${a}";1;8;"${attrs}"\n;;;\n${b};1;;\n`,
    "mysql's table": `+--+\n| setid | destination | flags | attrs |\n+--+\n| 1 | ${a} | 8 | ${attrs} |\n| 1 | ${b} | 0 | |\n+--+\n2 rows in set\n`,
    "psql's table below its query": `kamailio=> SELECT setid, destination, flags, attrs FROM dispatcher;\n setid | destination | flags | attrs\n--+--\n 1 | ${a} | 8 | ${attrs}\n 1 | ${b} | 0 |\n(2 rows)\n`,
    db_text: `id(int,auto) setid(int) destination(string) flags(int) priority(int) attrs(string) description(string) \n7:1:${a.replaceAll(':', '\\:')}:8:0:${attrs}:\n8:1:sip\\:10.0.0.2:0:0::\n`,
    kamcmd: `{\n\tNRSETS: 1\n\tSET: {\n\t\tID: 1\n\t\tDEST: {\n\t\t\tURI: ${b}\n\t\t\tFLAGS: AX\n\t\t}\n\t\tDEST: {\n\t\t\tURI: ${a}\n\t\t\tFLAGS: AP\n\t\t\tATTRS: {\n\t\t\t\tBODY: ${attrs}\n\t\t\t\tDUID: a\n`,
    kamctl: JSON.stringify({ jsonrpc: '2.0', result: rpc, id: 5 }, undefined, 2),
  };
  for (const [name, dump] of Object.entries(dumps))
    it(`reads ${name}, also as Windows saves it`, async () => {
      for (const content of [
        dump,
        Buffer.from(`\ufeff${dump.replaceAll('\n', '\r\n')}`, 'utf16le'),
      ]) {
        const { config, report } = await imported(content, '--algorithm', '8');
        assert.doesNotMatch(report, /warning/);
        assert.deepEqual(
          config.instances.list.map(({ name, sip: at, priority }) => [
            name,
            at?.host,
            at?.transport,
            priority,
          ]),
          [
            ['a', '10.0.0.1', 'tcp', 2],
            ['set-1-2', '10.0.0.2', 'udp', 1],
          ],
        );
        assert.equal(config.pools?.['set-1']?.health?.probeUp, true);
      }
    });

  for (const [content, error] of [
    [`${columns}\n${csv}9,1,sip:c,x,0,,`, /^d\.list:5: error: set 1: the flags or the priority/],
    [`setid;destination\n1;${a}`, /^d\.list:2: error: the row has 3 values/],
    [`\nINSERT INTO dispatcher VALUES (7,1,'${b}'),(8,1,'sip:10.`, /^d\.list:2: error: .*cut off/],
    [
      "INSERT INTO subscriber VALUES ('secret');",
      /an SQL dump without rows of the table dispatcher/,
    ],
    [`setid,destination,socket,state,weight\n1,${b},,0,1`, /dispatcher table of OpenSIPS/],
    [`[{"id":7,"setid":1,"destination":"${b}"}]`, /a dispatcher dump .*kamcmd dispatcher\.list/],
    ['SQLite format 3\0', /an SQLite database.*export the table/],
  ] as const)
    it(`names what is wrong with ${JSON.stringify(content.slice(0, 60))}`, async () => {
      const { exitCode, err } = await attempt(content);
      assert.equal(exitCode, 1);
      assert.match(err, error);
    });
});

describe('sailring import of an SQL script', () => {
  const into = 'INSERT INTO dispatcher (setid, destination, description)';
  const row = (host: string, note = ''): string => `${into} VALUES (1, 'sip:${host}', '${note}');`;
  const [a, b, old] = [row('a'), row('b'), row('old')];
  for (const [name, script] of Object.entries({
    'block comments': `/* 📞 */ ${a} /* it's gone; ${old} */ ${b}`,
    'line comments': `${a} -- gone; ${old}\n# it's gone; ${old}\n${b}`,
    'nested comments': `${a}\n/* /* why */\n${old}\n*/\n${b}`,
    'comments that do not nest': `/* /* why */\n${a}\n/* x */\n${b}`,
    'executable comments': `${a}\n/*!40000 ${b.slice(0, -1)} */;`,
    'comments between rows': `${into} VALUES\n(1,'sip:a',''), -- x\n-- (1,'sip:old',''),\n(1,/* y */'sip:b','');`,
    'comment marks in strings': `${row('a', '/* #1 --')}\n${row('b', "it''s */; DELETE FROM dispatcher")}`,
    'comment marks in COPY': `COPY x (y) FROM stdin;\n/* '\n\\.\n${a}\n/* x */${b}`,
    'harmless statements': `TRUNCATE dispatcher;\n${a}${b}\nINSERT INTO version VALUES ('dispatcher', 4);\nALTER TABLE dispatcher OWNER TO k;`,
  }))
    it(`reads ${name}`, async () => {
      const { config, report } = await imported(script);
      assert.equal(config.instances.list.map((server) => server.sip?.host).join(), 'a,b');
      assert.doesNotMatch(report, /warning/);
    });

  for (const statement of [
    "UPDATE `k`.`dispatcher` SET attrs = 'secret';",
    'delete\nfrom "dispatcher" where id = 1',
    'TRUNCATE dispatcher;',
    'ALTER TABLE other RENAME TO dispatcher;',
    `${into} SELECT 1, 'sip:b', '';`,
    "INSERT dispatcher SET destination = 'sip:b';",
    b.replace('INSERT', 'REPLACE'),
    b.replace(';', ' ON DUPLICATE KEY UPDATE flags = 4;'),
    `DO $$ BEGIN IF false THEN\n${b}\nEND IF; END $$;`,
    `/* open\n${b}`,
    '\\i more.sql',
    'ROLLBACK;',
  ])
    it(`warns of ${JSON.stringify(statement)}`, async () => {
      const { report } = await imported(`BEGIN;\n${a}\n${statement}`);
      assert.match(report, /^d\.list:3: warning: .*\n.*skipped the statements .*: 1/m);
      assert.doesNotMatch(report, /secret/);
    });

  it('names the statement if no row can be read', async () => {
    const { err } = await attempt(`\n${into} SELECT 1, 'sip:b', '';`);
    assert.match(err, /^d\.list:2: error: this statement cannot be applied/);
  });
});
