import type { Counters } from '../../../base/counters.ts';
import type { Log } from '../../../base/log.ts';
import { endpointText, type Member, type SwimEvent } from '../../../protocol/gossip/index.ts';

export interface MemberEventsOptions {
  readonly counters: Counters;
  readonly log: Log;
  readonly members: () => readonly Member[];
  /** Called with the member list after changes, at most once per turn of the event loop. */
  readonly onChange: (members: readonly Member[]) => void;
}

/** Logs and counts each membership event, and reports the changes in one batch per turn of the event loop. */
export class MemberEvents {
  readonly #options: MemberEventsOptions;
  #isChangeDue = false;
  #isStopped = false;

  constructor(options: MemberEventsOptions) {
    this.#options = options;
  }

  add(event: Exclude<SwimEvent, { kind: 'left' }>): void {
    const { counters, members, onChange } = this.#options;
    this.#log(event);
    counters.count('gossip_events', event.kind);
    if (this.#isChangeDue) return;
    this.#isChangeDue = true;
    setImmediate(() => {
      this.#isChangeDue = false;
      if (!this.#isStopped) onChange(members());
    });
  }

  /** Stops reporting changes of the member list to `onChange`. */
  stop(): void {
    this.#isStopped = true;
  }

  #log(event: Exclude<SwimEvent, { kind: 'left' }>): void {
    const { log } = this.#options;
    const { name, incarnation } = event.member;
    const fields = { member: name, at: endpointText(event.member), incarnation };
    switch (event.kind) {
      case 'join':
        log.info(fields, 'a member joined');
        return;
      case 'leave':
        log.info(fields, 'a member left');
        return;
      case 'update':
        log.debug(fields, 'a member changed');
        return;
      case 'suspect':
        log.info({ ...fields, by: event.by }, 'a member is suspected');
        return;
      case 'fail':
        log.warn({ ...fields, by: event.by }, 'a member failed');
        return;
      case 'conflict':
        log.error(
          fields,
          'another peer has the same name as this one; give each peer a unique name',
        );
        return;
    }
  }
}
