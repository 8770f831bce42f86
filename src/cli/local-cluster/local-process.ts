import { ChildPeer } from '../start/child-peer.ts';
import type { ClusterPlan } from './cluster-config.ts';
import { clusterAddress, type PeerPorts } from './cluster-ports.ts';
import { withoutInspector } from './inspector-options.ts';

/*
 * A peer of `sailring cluster` starts in two steps, so that a process with a broken module never replaces a working one.
 * It first loads and starts its module, and reports `prepared`. When the launcher sends `listen`, it binds its ports and
 * joins the cluster, and reports `ready`.
 */

/** A message between the launcher and a peer. A module may send its own messages, so the property has a distinct name. */
export interface StepMessage {
  readonly sailringStep: 'prepared' | 'listen' | 'ready';
}

/** The variable that holds a peer's {@link Assignment} as JSON. Other users could read a command line. */
export const assignmentVariable = 'SAILRING_LOCAL_PEER';

export interface Assignment {
  readonly plan: ClusterPlan;
  readonly peer: PeerPorts;
}

/** Resolves when the other process sends a step. */
export function stepFrom(
  sender: NodeJS.EventEmitter,
  step: StepMessage['sailringStep'],
): Promise<void> {
  return new Promise((resolve) => {
    sender.on('message', (message: Partial<StepMessage> | null) => {
      if (message?.sailringStep === step) resolve();
    });
  });
}

/** The launcher's handle of one peer process. */
export class LocalProcess extends ChildPeer {
  /** Resolves when the module has started, and rejects if the process exits first. */
  readonly prepared: Promise<void>;
  readonly ready: Promise<void>;

  /** @param outputFd the launcher's descriptor that gets the peer's standard output */
  constructor(assignment: Assignment, outputFd: number) {
    const { name, admin } = assignment.peer;
    const { execArgv, env } = withoutInspector(process);
    super(name, {
      execArgv,
      options: ['--local-peer'],
      env: {
        ...env,
        [assignmentVariable]: JSON.stringify(assignment),
        SAILRING_DEMO_DASHBOARD: `http://${clusterAddress}:${admin}/`,
      },
      stdio: ['pipe', outputFd, 'inherit', 'ipc'],
    });
    this.prepared = this.beforeEnd(stepFrom(this.child, 'prepared'));
    this.ready = this.beforeEnd(stepFrom(this.child, 'ready'));
  }

  /** Lets the peer bind its ports. Resolves when it is ready, and rejects if it exits first. */
  async listen(): Promise<void> {
    await this.prepared;
    // The message fails only if the process has exited, which `ready` reports.
    this.child.send({ sailringStep: 'listen' } satisfies StepMessage, () => undefined);
    await this.ready;
  }
}
