import type { Site } from './site.ts';
import { TextMessage } from './text-message.ts';
import type { Channel, Endpoint } from './wire.ts';

/** Replaces a UDP server by a proxy that sends all calls on to one URI through the cluster, and record-routes them. */
export class StatelessProxy implements Endpoint {
  readonly name: string;
  isRunning = true;
  readonly #address: string;
  readonly #target: string;
  readonly #outbound: Channel;
  /** The channel on which each request arrived, by its branch. */
  readonly #sources = new Map<string, Channel>();

  constructor(site: Site, instance: string, target: string) {
    const { name, address, proxy } = site.servers.get(instance)!;
    this.name = name;
    this.#address = address;
    this.#target = target;
    this.#outbound = site.wire.open(this, 'UDP', address, proxy);
    site.wire.listen('UDP', address, () => this);
  }

  receive(bytes: Buffer, channel: Channel): void {
    const message = new TextMessage(bytes);
    const [start = '', ...lines] = bytes.toString('latin1').split('\r\n');
    const send = (to: Channel | undefined, all: string[]): void =>
      to?.send(Buffer.from(all.join('\r\n'), 'latin1'));
    const { branch } = message.via;
    if (message.status > 0) {
      const own = lines.findIndex((line) => line.startsWith('Via:'));
      return send(this.#sources.get(branch), [start, ...lines.toSpliced(own, 1)]);
    }
    if (message.first('max-forwards') === '0') {
      const status = message.method === 'OPTIONS' ? '200 OK' : '483 Too Many Hops';
      return send(channel, [`SIP/2.0 ${status}`, ...lines]);
    }
    const isInitial = message.tag('to') === undefined;
    const route = `<sip:${this.#address};lr>`;
    this.#sources.set(`${branch}.p`, channel);
    send(this.#outbound, [
      isInitial ? `${message.method} ${this.#target} SIP/2.0` : start,
      `Via: SIP/2.0/UDP ${this.#address};branch=${branch}.p`,
      ...(isInitial ? [`Record-Route: ${route}`] : []),
      ...message.all('route').flatMap((each) => (each === route ? [] : `Route: ${each}`)),
      ...lines.filter((line) => !line.startsWith('Route:')),
    ]);
  }
}
