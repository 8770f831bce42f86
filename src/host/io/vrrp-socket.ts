import { existsSync, readFileSync } from 'node:fs';

/**
 * Whether Linux shows that no program on this host speaks VRRP. keepalived runs its checks even if it could not open its
 * sockets. The kernel lists the protocol of a raw socket as its port: 0x70 for VRRP, and 0x33 with `auth_type AH`.
 */
export function lacksVrrpSocket(folder = '/proc/net'): boolean {
  try {
    const files = ['raw', ...(existsSync(`${folder}/raw6`) ? ['raw6'] : [])];
    return !files.some((file) => /:00(70|33) /u.test(readFileSync(`${folder}/${file}`, 'latin1')));
  } catch {
    return false;
  }
}
