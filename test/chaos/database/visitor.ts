import type { Order } from './accounts.ts';
import type { Jar } from './web-client.ts';

/** Sends an order with the cookies of a jar, and returns the body of its response if the status is 200. */
type Send = (
  order: Pick<Order, 'key' | 'action' | 'target'>,
  jar: Jar,
) => Promise<string | undefined>;

/** A request that has asked who is logged in. An empty name stands for nobody. */
export interface Sighting {
  readonly key: string;
  readonly expected: string;
  readonly seen: string;
}

/** A browser without a routing key that logs in and out, and keeps a copy of each cookie that it has had. */
export class Visitor {
  readonly sightings: Sighting[] = [];
  readonly #key: string;
  readonly #send: Send;
  readonly #jar: Jar = new Map();
  /** The jar as it was before each acknowledged login and logout. */
  readonly #formerJars: Jar[] = [];
  /** The user who is logged in. It is undefined while a request is open, and after one has failed. */
  #user: string | undefined = '';
  #loginCount = 0;
  #isBusy = false;

  constructor(key: string, send: Send) {
    this.#key = key;
    this.#send = send;
  }

  /** Logs in or out, and then tries the present cookie and the last former ones. A busy visitor skips its turn. */
  async step(wantsLogout: boolean): Promise<void> {
    if (this.#isBusy) return;
    this.#isBusy = true;
    const isLoggedOut = this.#user === '';
    const user = wantsLogout && !isLoggedOut ? '' : `${this.#key}-login${this.#loginCount++}`;
    // A login without `clear()` shows whether the peer itself replaces a dead cookie.
    const action = user === '' ? 'log-out' : isLoggedOut ? 'log-in' : 'switch-user';
    const former = new Map(this.#jar);
    this.#user = undefined;
    if ((await this.#send({ key: this.#key, action, target: user }, this.#jar)) !== undefined) {
      this.#user = user;
      this.#formerJars.push(former);
    }
    await this.#look(this.#formerJars.slice(-2));
    this.#isBusy = false;
  }

  /** Tries the present cookie and all former ones. */
  lookBack(): Promise<void> {
    return this.#look(this.#formerJars);
  }

  async #look(formerJars: readonly Jar[]): Promise<void> {
    const key = this.#key;
    const expect = async (jar: Jar, expected: string): Promise<void> => {
      const seen = await this.#send({ key, action: 'identify' }, new Map(jar));
      if (seen !== undefined) this.sightings.push({ key, expected, seen });
    };
    await Promise.all([
      this.#user === undefined ? undefined : expect(this.#jar, this.#user),
      ...formerJars.map((jar) => expect(jar, '')),
    ]);
  }
}
