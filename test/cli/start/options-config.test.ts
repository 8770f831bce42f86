import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { configFromOptions, type ServerOptions } from '../../../src/cli/start/options-config.ts';
import { parseHttpServer, parseSipServer } from '../../../src/cli/start/server-address.ts';
import { formatProblem, type Config } from '../../../src/host/config/index.ts';
import { run } from '../recorded-output.ts';

/** Returns the configuration, and throws the errors of both the options and the validation. */
async function configOf(options: ServerOptions): Promise<Config> {
  const result = (await configFromOptions(options)).load();
  if (result.ok) return result.config;
  throw new Error(result.problems.map(formatProblem).join('\n'));
}

describe('The address of a server', () => {
  for (const [parse, text, expected] of [
    [parseSipServer, '192.0.2.21', '192.0.2.21 5060 udp'],
    [parseSipServer, 'PBX.example.com:5080', 'pbx.example.com 5080 udp'],
    [parseSipServer, 'sip:5080', 'sip 5080 udp'],
    [parseSipServer, '2001:db8::21', '2001:db8::21 5060 udp'],
    [parseSipServer, 'sip:[2001:db8::21]', '2001:db8::21 5060 udp'],
    [parseSipServer, 'sip:192.0.2.21:5080;transport=TCP', '192.0.2.21 5080 tcp'],
    [parseSipServer, 'pbx;transport=tls', 'pbx 5061 tls'],
    [parseSipServer, 'sips:pbx', 'pbx 5061 tls'],
    [parseSipServer, '5080', '127.0.0.1 5080 udp'],
    [parseHttpServer, '3000', '127.0.0.1 3000 tcp'],
    [parseHttpServer, 'web', 'web 80 tcp'],
    [parseHttpServer, 'http://[::1]:3000/', '::1 3000 tcp'],
    [parseHttpServer, 'https://web', 'web 443 tls'],
  ] as const) {
    it(`may be ${text}`, () => {
      const { host, port, transport } = parse(text);
      assert.equal(`${host} ${port} ${transport}`, expected);
    });
  }

  for (const text of ['', '70000', 'a:0', 'a:70000', '0.0.0.0', 'a,b', 'me@a', 'a;transport=ws']) {
    it(`may not be "${text}"`, () => {
      assert.throws(() => parseSipServer(text), /--sip-server .*: this is not the address/u);
      assert.throws(() => parseHttpServer(text), /--http-server .*: this is not the address/u);
    });
  }
});

describe('The configuration from the options of start', () => {
  it('listens only for the protocols that have servers', async () => {
    const sipOnly = await configOf({ sipServer: ['localhost:5081'] });
    const httpOnly = await configOf({ httpServer: ['https://localhost'] });

    assert.deepEqual([sipOnly.sip.listeners.length, sipOnly.http.listeners.length], [2, 0]);
    assert.deepEqual([httpOnly.sip.listeners.length, httpOnly.http.listeners.length], [0, 1]);
    assert.equal(httpOnly.instances.overrides?.[0]?.http?.tls?.enabled, true);
  });

  it('pairs SIP and HTTP servers by their order', async () => {
    const { instances } = await configOf({
      sipServer: ['127.0.0.1:5081'],
      httpServer: ['127.0.0.1:3001', '[::1]:3002'],
    });

    assert.deepEqual(
      instances.list.map(({ sip, http }) => [sip?.port, http?.port]),
      [
        [5081, 3001],
        [undefined, 3002],
      ],
    );
  });

  it('names each instance after the address of its server', async () => {
    const { instances } = await configOf({
      httpServer: ['127.0.0.1:3001', 'localhost:3002', '[::1]:3003', '2001:db8::21'],
    });

    assert.deepEqual(
      instances.list.map(({ name }) => name),
      ['127.0.0.1_3001', 'localhost_3002', 'ipv6-loopback_3003', 'ipv6-2001-db8--21_80'],
    );
  });

  it('warns if the rules cannot keep the two protocols on one host', async () => {
    const sipServer = ['127.0.0.2:5081', '127.0.0.3:5081'];
    const counts = [['127.0.0.2', '127.0.0.3'], ['127.0.0.3', '127.0.0.2'], ['127.0.0.2']].map(
      async (httpServer) =>
        (await configFromOptions({ sipServer, httpServer, rules: 'a.xml' })).warnings.length,
    );
    assert.deepEqual(await Promise.all(counts), [0, 1, 1]);
  });

  for (const [options, error] of [
    [{ sipServer: ['127.0.0.1'] }, /--sip-server 127\.0\.0\.1: error: .* another port/u],
    [{ httpServer: ['localhost:8080'] }, /--http-server localhost:8080: error: .* another port/u],
    [{ httpServer: ['localhost', 'localhost:80'] }, /--http-server localhost:80: .* given twice/u],
    [{ httpServer: ['http://localhost/app'] }, /--http-server .* without a path/u],
    [{ httpServer: ['http://user:secret@localhost'] }, /--http-server http:\/\/…@localhost: /u],
    [{ sipServer: ['127.0.0.1:5081', '[::1]:5082'] }, /--sip-server .* one address family/u],
    [{ httpServer: ['localhost'], rules: 'no.xml' }, /--rules no\.xml: error: cannot read/u],
    [{ httpServer: ['localhost'], address: '0.0.0.0' }, /--address 0\.0\.0\.0: /u],
  ] as const) {
    it(`names the option that is wrong in ${JSON.stringify(options)}`, async () => {
      await assert.rejects(configOf(options), error);
    });
  }

  for (const [args, error] of [
    ['-c a.yaml --sip-server a', /--sip-server cannot be combined with --config; set instances/u],
    ['-c a.yaml --rules a.xml', /--rules cannot be combined with --config; set rules\.file/u],
    ['--rules a.xml', /name your servers with --sip-server or --http-server/u],
    ['--sip-server a --processes 2', /--processes needs a configuration file/u],
  ] as const) {
    it(`is rejected with ${args}`, async () => {
      const { exitCode, err } = await run(['start', ...args.split(' ')]);
      assert.equal(exitCode, 1);
      assert.match(err, error);
    });
  }
});
