import assert from 'node:assert/strict';
import { logIn, PasswordCheck, rightPassword, type Login } from '../../sim/site/passwords.ts';
import { StrictAgent } from '../../sim/site/strict-agent.ts';
import type { Party } from './deployment.ts';
import type { Pending, Rig, Target } from './rig.ts';

/** An office whose phones share one address, and a guesser at another address. The servers check their passwords. */
export class Office {
  /** The phones with the right password. Each has the account of its name. */
  readonly phones: readonly Party[];
  /** The phone of the office that has a wrong password. */
  readonly mistyped: Party;
  readonly guesser: Party;
  /** A phone at the guesser's address whose call is still ringing when the ban begins. An answered call would prevent the ban. */
  readonly bystander: Party;
  readonly #rig: Rig;
  readonly #check = new PasswordCheck();
  #guessCount = 0;

  constructor(rig: Rig) {
    this.#rig = rig;
    this.mistyped = rig.phone();
    this.phones = Array.from({ length: 3 }, () => rig.phone(this.mistyped));
    this.guesser = rig.phone();
    this.bystander = rig.phone(this.guesser);
  }

  register(phone: Party): Pending {
    return this.#logIn(phone, { user: phone.name });
  }

  /** Registers with an outdated nonce, which the server challenges without `stale=true`, as after a failover. */
  refresh(phone: Party): Pending {
    return this.#logIn(phone, { user: phone.name, nonce: 'outdated' });
  }

  mistype(): Pending {
    return this.#logIn(this.mistyped, { user: this.mistyped.name, password: 'wrong' });
  }

  /** Tries a further account. */
  guess(): Pending {
    return this.#logIn(this.guesser, { user: `guess${++this.#guessCount}`, password: 'wrong' });
  }

  /** Adds the credentials of a phone to the requests for a target. */
  withCredentials({ name }: Party, target: Target): Target {
    const header = `Authorization: Digest username="${name}", nonce="${this.#check.nonce}", response="${rightPassword}"`;
    return { ...target, headers: [...(target.headers ?? []), header] };
  }

  /** Returns a sentence for each process that does not ban exactly the guesser's address and the mistyped account. */
  async wrongBans(): Promise<string[]> {
    const { guesser, mistyped } = this;
    const expected = [`${guesser.host} *`, `${mistyped.host} ${mistyped.name}`].sort().join();
    return [...(await this.#rig.deployment.bans())].flatMap(([process, bans]) => {
      const enforced = bans.filter(({ kind }) => kind === 'automatic');
      const found = enforced
        .map(({ address, account = '*' }) => `${address} ${account}`)
        .sort()
        .join();
      return found === expected ? [] : `${process} bans [${found}] instead of [${expected}]`;
    });
  }

  #logIn({ agent }: Party, login: Login): Pending {
    const rig = this.#rig;
    const { headers = [] } = rig.inside({ guard: (it) => this.#check.reply(it) }, login.user);
    const pending: Pending = {};
    const done = (status: number): void => void (pending.status = status);
    assert.ok(agent instanceof StrictAgent);
    logIn(agent, rig.plan.transport, { ...login, headers }, done);
    return pending;
  }
}
