import { formatProblem, parseConfig, processConfig, type Config } from '../host/config/index.ts';
import { machine } from '../host/config/config-text.ts';

export const stampSecret = 'the stamp key of all simulated peers';

/** The sprayer's address, which is the public SIP address of every simulated cluster. */
export const publicAddress = '10.0.0.100:5060';

/** The content of a configuration file as a plain object, in the form that the YAML parser returns. */
export interface ConfigKeys {
  readonly sip?: object;
  readonly [key: string]: unknown;
}

/** A cache of parsed configurations by their host and text, because thousands of simulation runs use the same few. */
const parsed = new Map<string, Config>();

/**
 * Returns the configuration of each worker process of a simulated peer. By default the application is a SIP server in
 * sidecar mode.
 * @param number the serial number of the peer's first process
 * @param keys configuration keys that replace the top-level defaults; the `sip` section is merged with its defaults
 *   instead
 */
export function configsOf(
  name: string,
  number: number,
  workers: number,
  keys: ConfigKeys,
): Config[] {
  // Most simulated SIP servers listen on loopback, as the manual recommends. Every third server has its own IP address,
  // and so does the server of a peer with several worker processes or with remote servers.
  const inside =
    number % 3 === 0 || workers > 1 || 'instances' in keys ? `10.0.1.${number}` : '127.0.0.1';
  const text = JSON.stringify(simulatedKeys(name, inside, keys));
  let config = parsed.get(name + text);
  if (config === undefined) {
    const result = parseConfig(text, 'simulated.yaml', { ...machine, hostname: name });
    if (!result.ok) throw new Error(result.problems.map(formatProblem).join('\n'));
    config = result.config;
    // A test may change a variable before its next simulation.
    if (!text.includes('"env":')) parsed.set(name + text, config);
  }
  const first = config;
  if (workers === 1) return [first];
  return Array.from({ length: workers }, (_, at) => processConfig(first, at + 1, workers));
}

/**
 * Adds the simulation's own keys to `keys`.
 * @param inside the peer's IP address towards its servers
 */
export function simulatedKeys(name: string, inside: string, keys: ConfigKeys): ConfigKeys {
  return {
    name,
    trace: false,
    application: { kind: 'upstream', sip: { host: inside, port: 5080 } },
    stamps: { keys: [{ id: 'k1', secret: stampSecret }] },
    ...keys,
    sip: {
      listeners: [{ transport: 'udp' }],
      publicAddress,
      internal: { address: inside, port: 5070 },
      // With the sprayer's address in Via, any peer may receive a response, which is the harder case to test.
      useIpLoadBalancerAddressInViaHeaders: true,
      protection: { requestsPerSecond: 0 },
      ...keys.sip,
    },
  };
}
