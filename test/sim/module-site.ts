import { HeaderBlock } from '../../src/protocol/http/index.ts';
import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import type { Page } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';

const counter: CreateApplication = ({ instance }) => ({
  http({ session }) {
    const count = Number(session.get('count') ?? 0) + 1;
    session.set('count', count);
    return { status: 200, headers: [['X-Instance', instance]], body: String(count) };
  },
});

/** Three peers with an embedded module that counts the requests of each session. */
export class ModuleSite {
  readonly cluster = new SimulatedCluster<HostedModule>(
    {
      seed: 1,
      sprayer: 'per-packet',
      peers: 3,
      config: () => ({ ...moduleConfig(), http: { affinityKeys: ['room'] } }),
    },
    hostModule(counter, () => undefined),
  );
  readonly time = new VirtualTime(this.cluster.clock);

  static async start(): Promise<ModuleSite> {
    const site = new ModuleSite();
    await Promise.all(site.cluster.running.map(({ application }) => application.started));
    return site;
  }

  /** Sends a POST to a peer, and returns the session's count and the Cookie header for any new cookies. */
  async count(through: string, cookies: string, target = '/') {
    const peer = this.cluster.peer(through);
    const request = httpRequest(target, `${cookies}Content-Length: 1\r\n`, 'POST');
    const pages: (Page | undefined)[] = [];
    const visit = { request, remote: httpClient, body: Buffer.from('x') };
    peer.run(() => peer.application.web.enter({ ...visit, answered: (it) => pages.push(it) }));
    await this.time.until(() => pages.length > 0, 20_000);
    const fields = HeaderBlock.of(pages[0]?.headers ?? []);
    const pairs = fields.all('set-cookie').map((cookie) => cookie.split(';')[0]!);
    return {
      instance: fields.get('x-instance'),
      count: Number(pages[0]?.body.toString()),
      cookies: pairs.length === 0 ? '' : `Cookie: ${pairs.join('; ')}\r\n`,
    };
  }
}
