/** The entry point of the audio thread. It gives the engine real sockets and the real clock. */
import { randomInt } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { isIPv6 } from 'node:net';
import { parentPort, workerData } from 'node:worker_threads';
import { WebSocket } from 'ws';
import type { AudioSettings } from '../index.ts';
import { Engine } from './engine/engine.ts';
import type { Addressed, Command, Report } from './engine/messages.ts';
import type { EngineWorld } from './engine/world.ts';
import { audioLimits } from './limits.ts';

const settings = workerData as AudioSettings;
const family = isIPv6(settings.listenAddress) ? 6 : 4;
const pingsPerSilence = 3;
const abnormalClosure = 1_006;

const ignore = (): void => undefined;

function report(message: Addressed<Report>): void {
  parentPort!.postMessage(message);
}

const bind: EngineWorld['bind'] = (port, received) => {
  const socket = createSocket({
    type: `udp${family}`,
    ipv6Only: family === 6,
    // All destinations are IP addresses, and the default lookup would defer each packet.
    lookup: (address, _options, found) => found(null, address, family),
  });
  try {
    socket.bindSync({ port, address: settings.listenAddress });
  } catch (error) {
    socket.close();
    return (error as NodeJS.ErrnoException).code ?? String(error);
  }
  socket.on('message', received).on('error', ignore);
  return {
    send: (bytes, to) => socket.send(bytes, to.port, to.address),
    close: () => void socket.close(),
  };
};

const connect: EngineWorld['connect'] = (url, headers, listener) => {
  const { streamConnectMs, streamMessageBytesMax, streamSilenceMs } = audioLimits;
  let socket: WebSocket;
  try {
    socket = new WebSocket(url, {
      headers,
      maxPayload: streamMessageBytesMax,
      perMessageDeflate: false,
    });
  } catch (error) {
    // An invalid header must not end the thread, which would interrupt every call.
    const outcome = { code: abnormalClosure, reason: '', failure: (error as Error).message };
    setImmediate(() => listener.closed(outcome));
    return { send: ignore, close: ignore };
  }
  let failure: string | undefined;
  let openPings = 0;
  let timer = setTimeout(() => {
    failure = `it has not accepted the connection within ${streamConnectMs} ms`;
    socket.terminate();
  }, streamConnectMs);
  // The host of a service can die without closing the connection.
  const ping = (): void => {
    if (++openPings < pingsPerSilence) return socket.ping();
    report([0, { kind: 'count', reason: 'stream-silent' }]);
    socket.terminate();
  };
  let wasOpen = false;
  socket.on('open', () => {
    wasOpen = true;
    clearTimeout(timer);
    timer = setInterval(ping, streamSilenceMs / pingsPerSilence);
    listener.opened();
  });
  socket.on('pong', () => (openPings = 0));
  socket.on('message', (data: Buffer) => {
    openPings = 0;
    listener.message(data.toString());
  });
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (!wasOpen || error.code?.startsWith('WS_ERR') === true)
      failure ??= error.message || error.code;
  });
  socket.on('close', (code, reason) => {
    clearTimeout(timer);
    if (code === abnormalClosure && wasOpen)
      report([0, { kind: 'count', reason: 'stream-broken' }]);
    listener.closed({ code, reason: reason.toString(), failure });
  });
  return socket;
};

const engine = new Engine(
  {
    now: () => performance.now(),
    schedule: (atMs, callback) =>
      void setTimeout(callback, Math.max(1, Math.ceil(atMs - performance.now()))),
    random: (limit) => randomInt(limit),
    bind,
    connect,
    report,
  },
  settings,
);

parentPort!.on('message', (command: Addressed<Command>) => engine.handle(command));
