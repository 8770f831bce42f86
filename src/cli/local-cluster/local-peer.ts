import inspector from 'node:inspector';
import type { Config, ConfigResult } from '../../host/config/index.ts';
import type { Development } from '../../host/peer/peer.ts';
import type { CliOutput } from '../output.ts';
import { type ConfigSource, readConfig } from '../read-config.ts';
import { localConfig } from './cluster-config.ts';
import { clusterAddress } from './cluster-ports.ts';
import {
  type Assignment,
  assignmentVariable,
  stepFrom,
  type StepMessage,
} from './local-process.ts';

/** The side of `sailring start --local-peer` that talks to the launcher; see `local-process.ts`. */
export class LocalPeer implements Development {
  readonly name: string;
  readonly isDebugged: boolean;
  readonly #assignment: Assignment;

  constructor() {
    this.#assignment = JSON.parse(process.env[assignmentVariable] ?? '') as Assignment;
    // A program that the module starts must not inherit the secrets.
    Reflect.deleteProperty(process.env, assignmentVariable);
    const { name, inspector: port } = this.#assignment.peer;
    this.name = name;
    // An editor that attaches to child processes opens their inspectors itself.
    this.isDebugged = port !== undefined || inspector.url() !== undefined;
  }

  /** Reads the configuration. The launcher has printed its warnings, so only errors are printed here. */
  async readFirst(out: CliOutput): Promise<{ config: Config; source: ConfigSource } | undefined> {
    const { plan, peer } = this.#assignment;
    const source = (): ConfigResult => localConfig(plan, peer).result;
    let findings = '';
    const config = await readConfig(source, { ...out, err: (text) => void (findings += text) });
    if (config === undefined) out.err(findings);
    return config && { config, source };
  }

  async mayListen(): Promise<void> {
    const allowed = stepFrom(process, 'listen');
    send('prepared');
    await allowed;
    const { inspector: port } = this.#assignment.peer;
    if (port === undefined || inspector.url() !== undefined) return;
    inspector.open(port, clusterAddress);
    // Node would otherwise wait at the exit until the debugger disconnects.
    process.once('exit', () => inspector.close());
  }

  ready(): void {
    send('ready');
  }
}

/** A message fails only if the launcher has exited, which the peer notices on its standard input. */
function send(sailringStep: StepMessage['sailringStep']): void {
  process.send?.({ sailringStep } satisfies StepMessage, undefined, {}, () => undefined);
}
