import { spawnSync } from 'node:child_process';

/** Reports whether this kernel has WireGuard. Needs root. */
export function hasWireguard(): boolean {
  return spawnSync('unshare', ['--net', 'ip', 'link', 'add', 'wg0', 'type', 'wireguard']).status === 0;
}

/** Why tests of WireGuard cannot run on this machine; false when they can. */
export function skipWithoutWireguard(): string | false {
  return hasWireguard() ? false : 'needs root and a kernel with WireGuard; the test machine has them';
}
