import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { runKamailio } from './kamailio.ts';

export interface CarrierOptions {
  readonly host: string;
  readonly port: number;
  /** The password of the user `account` in the domain `sip.acme.example`. */
  readonly password: string;
  /** The account's telephone number, in national format. */
  readonly number: string;
  /** The ports of the subscribers' phones on 127.0.0.1, by national number. */
  readonly subscribers: ReadonlyMap<string, number>;
}

const modules = 'tm sl pv rr textops siputils auth usrloc registrar htable'.split(' ');

function configuration({ host, port, password, number, subscribers }: CarrierOptions): string {
  const ports = [...subscribers.values()];
  const isSubscriber = `$si == "127.0.0.1" && (${ports.map((it) => `$sp == ${it}`).join(' || ')})`;
  const routes = [...subscribers].map(
    ([user, at]) => `if ($rU == "${user}") { $ru = "sip:${user}@127.0.0.1:${at}"; route(RELAY); }`,
  );
  return `#!KAMAILIO
children=1
disable_tcp=yes
auto_aliases=no
log_stderror=yes
debug=0
listen=udp:${host}:${port}
${modules.map((name) => `loadmodule "${name}.so"`).join('\n')}
modparam("htable", "htable", "account=>size=2")

request_route {
  force_rport();
  if (is_method("OPTIONS")) {
    append_to_reply("X-Registered-From: $sht(account=>source)\\r\\n");
    sl_send_reply("200", "OK");
    exit;
  }
  if (is_method("CANCEL")) {
    if (t_check_trans()) t_relay();
    else sl_send_reply("481", "No Such Transaction");
    exit;
  }
  if (is_method("ACK")) {
    if (loose_route() || t_check_trans()) t_relay();
    exit;
  }
  t_check_trans();
  if (${isSubscriber}) route(FROM_SUBSCRIBER);
  if (!pv_auth_check("sip.acme.example", "${password}", "0", "0") || $au != "account") {
    auth_challenge("sip.acme.example", "1");
    exit;
  }
  consume_credentials();
  if (is_method("REGISTER")) {
    if ($tu != "sip:account@sip.acme.example") sl_send_reply("404", "No Such Account");
    else if (save("location")) $sht(account=>source) = $si;
    exit;
  }
  if ($si != $sht(account=>source)) { sl_send_reply("403", "Not The Registered Address"); exit; }
  if (has_totag()) route(IN_DIALOG);
  if ($fU != "${number}") { sl_send_reply("403", "Not Your Number"); exit; }
  if ($rd == "sip.acme.example") {
    ${routes.join('\n    ')}
  }
  sl_send_reply("404", "No Such Number");
}

route[FROM_SUBSCRIBER] {
  if (has_totag()) route(IN_DIALOG);
  if ($rU == "${number}" && lookup("location", "sip:account@sip.acme.example")) route(RELAY);
  sl_send_reply("480", "Not Registered");
  exit;
}

route[IN_DIALOG] {
  if (loose_route()) t_relay();
  else sl_send_reply("481", "No Such Dialog");
  exit;
}

route[RELAY] {
  record_route();
  t_relay();
  exit;
}
`;
}

/**
 * Starts a Kamailio that acts as a strict carrier with one account. It verifies the digest of each REGISTER, INVITE and BYE,
 * accepts calls only from the IP address that has registered, delivers calls only to the registered Contact, and knows only
 * national numbers.
 *
 * @returns a function that queries the IP address of the latest registration, which is `<null>` before the first one
 */
export async function startRegisteringCarrier(
  t: TestContext,
  options: CarrierOptions,
): Promise<() => Promise<string>> {
  const { host, port } = options;
  await runKamailio(t, port, configuration(options), host);
  const socket = await bound(t, '127.0.0.1', 0);
  let sequence = 0;
  return async () => {
    const lines = [
      `OPTIONS sip:${host} SIP/2.0`,
      `Via: SIP/2.0/UDP 127.0.0.1;branch=z9hG4bK${++sequence}`,
      'From: <sip:test@127.0.0.1>;tag=1',
      `To: <sip:${host}>`,
      'Call-ID: registration-query',
      `CSeq: ${sequence} OPTIONS`,
    ];
    socket.send(`${lines.join('\r\n')}\r\n\r\n`, port, host);
    const [response] = (await once(socket, 'message')) as [Buffer];
    return /^X-Registered-From: (\S*)/m.exec(response.toString())?.[1] ?? '';
  };
}

/**
 * Starts a UDP load balancer that sends each datagram to the next of `peers()`, at the same port. Unlike the sprayer, it
 * keeps the client's IP address, by which the peers recognise a trunk. That is possible because the client is on loopback.
 */
export async function startTransparentBalancer(
  t: TestContext,
  address: { readonly host: string; readonly port: number },
  client: { readonly host: string; readonly port: number },
  peers: () => readonly string[],
): Promise<void> {
  const front = await bound(t, address.host, address.port);
  const back = await bound(t, client.host, 0);
  let turn = 0;
  front.on('message', (bytes) => back.send(bytes, address.port, peers()[turn++ % peers().length]));
  back.on('message', (bytes) => front.send(bytes, client.port, client.host));
}

async function bound(t: TestContext, host: string, port: number): Promise<Socket> {
  const socket = createSocket('udp4').bind(port, host);
  await once(socket, 'listening');
  t.after(() => void socket.close());
  return socket;
}
