import { randomBytes } from 'node:crypto';
import type { ConnectionLogin } from '../../../proxy/http-proxy/forward.ts';

const none: readonly string[] = [];

/** Tracks the instances at which a client connection has used connection-based authentication (NTLM, Negotiate). */
export class ClientLogin implements ConnectionLogin {
  client: string | undefined;
  instance: string | undefined;
  instances: readonly string[] = none;

  begin(instance: string): void {
    this.client ??= randomBytes(16).toString('base64url');
    this.instance = instance;
    this.instances = [...this.instances.filter((other) => other !== instance), instance];
  }

  /**
   * Notifies each instance to which the client sent NTLM or Negotiate credentials, once, that its connection has
   * closed.
   */
  end(notify: (instance: string, client: string) => void): void {
    const { instances } = this;
    this.instances = none;
    for (const instance of instances) notify(instance, this.client!);
  }
}
