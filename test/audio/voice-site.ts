import { readPacket } from '../../src/audio/engine/rtp.ts';
import {
  withAudio,
  type CreateVoiceApplication,
  type VoiceApplication,
} from '../../src/audio/index.ts';
import '../../src/testing/index.ts';
import type { ClusterOptions } from '../../src/testing/interface.ts';
import { ModuleCluster } from '../../src/testing/module-cluster.ts';

type Handlers = VoiceApplication['talk'] | { create: CreateVoiceApplication };

const userRule = '<header name="To" return="request.to.uri.user"><exist/></header>';

/** Starts a simulated cluster in which the calls to one user share a session. */
export async function voiceSite(handlers: Handlers, options: ClusterOptions = {}) {
  const create = typeof handlers === 'function' ? () => ({ talk: handlers }) : handlers.create;
  const rules = `<user-centric-rules><sip-rules>${userRule}</sip-rules></user-centric-rules>`;
  const cluster = new ModuleCluster(withAudio(create), { rules, ...options });
  await cluster.started();
  let callers = 0;
  return {
    cluster,
    desk: cluster.phone('sip:desk@192.0.2.2'),
    dial: async (user = 'line', content = {}) => {
      const call = cluster
        .phone(`sip:caller${++callers}@192.0.2.1`)
        .call(`sip:${user}@example.com`, content);
      await cluster.run(200);
      return call;
    },
    errors: () => cluster.logs.filter(({ level }) => level === 'error'),
    count: (reason: string): number =>
      cluster.simulation.running.reduce(
        (sum, { counters }) => sum + counters.get('module_events', reason),
        0,
      ),
    /** Returns the number of RTP streams that the peers send during the next 100 ms. */
    streams: async (): Promise<number> => {
      const { audio, peers } = cluster.simulation;
      const hosts = Array.from(peers.values(), ({ address }) => address.split(':')[0]);
      const sources = new Set<number>();
      audio.filter = ({ from, bytes }) => {
        if (hosts.includes(from.address)) sources.add(readPacket(bytes)!.ssrc);
        return true;
      };
      await cluster.run(100);
      audio.filter = undefined;
      return sources.size;
    },
  };
}
