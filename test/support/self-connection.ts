import { Socket, type TcpSocketConnectOpts } from 'node:net';
import type { TestContext } from 'node:test';
import { freeSipPorts } from './free-port.ts';

/**
 * A port of loopback where nobody listens. Connections to it leave from it, too, as the system has it by chance
 * once in some ten thousand: so they reach themselves.
 */
export async function portThatEchoes(t: TestContext): Promise<number> {
  const [port = 0] = await freeSipPorts(1);
  const connect = Reflect.get(Socket.prototype, 'connect') as (...given: unknown[]) => Socket;
  t.mock.method(
    Socket.prototype,
    'connect',
    // `net.connect` hands its arguments on as one list.
    function (this: Socket, given: [TcpSocketConnectOpts]): Socket {
      const [options] = given;
      if (options.port === port)
        given[0] = { ...options, localAddress: '127.0.0.1', localPort: port };
      return connect.call(this, given);
    },
  );
  return port;
}
