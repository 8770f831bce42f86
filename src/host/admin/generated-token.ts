import { createHmac, randomBytes } from 'node:crypto';
import { readFile, stat } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { basename } from 'node:path';
import { formatHostPort } from '../../base/network.ts';

/*
 * Every account of a host can connect to a loopback port. A peer without `admin.token` therefore generates a token, and
 * keeps it in a file that only its own account and root can read.
 *
 * A command does not know the peer's data folder, nor whose program listens on the port. It sends a random challenge
 * with its request, and a 401 response names the file and proves that the server knows the token in it. Only then does
 * the command repeat the request with the token. The proof covers the server's address, so a program on another port
 * cannot pass on the proof of a real peer.
 */

/** The name of the token's file in the data folder. */
export const tokenFileName = 'admin-token';
/** The request header with the client's random value. */
export const challengeHeader = 'sailring-challenge';
const proofHeader = 'sailring-proof';
const tokenFileBytes = 44;

/** The token of an admin server without `admin.token`. */
export interface GeneratedToken {
  readonly text: string;
  /** The file with the token. It is undefined if no folder can be written. */
  readonly file: string | undefined;
  /** Reads or creates the file. It never rejects. */
  open(): Promise<void>;
  close(): Promise<void>;
}

/** Returns the headers with which a 401 response meets the request's challenge. */
export function proofFor(
  { headers, socket }: IncomingMessage,
  { text, file }: GeneratedToken,
): Record<string, string> {
  const challenge = headers[challengeHeader];
  const server = URL.parse(`http://${formatHostPort(socket.localAddress!, socket.localPort!)}`);
  if (typeof challenge !== 'string' || file === undefined || server === null) return {};
  const proof = proofOf(text, challenge, server);
  return { [proofHeader]: new URLSearchParams({ file, host: server.hostname, proof }).toString() };
}

/** Sends a request to an admin server, and adds that server's generated token if it is needed and can be read. */
export async function fetchAdmin(url: string | URL, init: RequestInit = {}): Promise<Response> {
  const challenge = randomBytes(16).toString('base64url');
  const headers = new Headers(init.headers);
  headers.set(challengeHeader, challenge);
  const response = await fetch(url, { ...init, headers });
  if (response.status !== 401) return response;
  const members = new URLSearchParams(response.headers.get(proofHeader) ?? '');
  const server = new URL(url);
  // This name has two addresses, and another program may listen on the one that the peer does not use.
  if (server.hostname === 'localhost') server.hostname = members.get('host') ?? '';
  const token = await tokenIn(members.get('file') ?? '').catch(() => undefined);
  if (token === undefined || members.get('proof') !== proofOf(token, challenge, server))
    return response;
  await response.arrayBuffer();
  headers.set('authorization', `Bearer ${token}`);
  return fetch(server, { ...init, headers });
}

/** The server chooses the path, so it may name a device, a pipe or an unrelated file. */
async function tokenIn(file: string): Promise<string | undefined> {
  if (basename(file) !== tokenFileName) return undefined;
  const found = await stat(file);
  if (!found.isFile() || found.size !== tokenFileBytes) return undefined;
  return (await readFile(file, 'latin1')).trim();
}

function proofOf(token: string, challenge: string, { host }: URL): string {
  return createHmac('sha256', token).update(`${host} ${challenge}`).digest('base64url');
}
