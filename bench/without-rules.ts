import { execInHost } from '../playground/playground.ts';
import { BENCH_PLAYGROUND } from './playground-hosts.ts';

async function nft(host: string, argv: readonly string[], input = ''): Promise<string> {
  const { exitCode, stdout, stderr } = await execInHost(BENCH_PLAYGROUND, host, ['nft', ...argv], { input });
  if (exitCode !== 0) throw new Error(`nft ${argv.join(' ')} on ${host}: ${stderr}`);
  return stdout;
}

/**
 * Runs `work` without firewall rules on the hosts, and so without connection tracking. This gives the maximum that any rules
 * could reach. `work` must take less than a minute, because the daemons would then restore their rules.
 */
export async function withoutRules<T>(hosts: readonly string[], work: () => Promise<T>): Promise<T> {
  const rules = new Map<string, string>();
  for (const host of hosts) rules.set(host, await nft(host, ['list', 'ruleset']));
  try {
    for (const host of hosts) await nft(host, ['flush', 'ruleset']);
    return await work();
  } finally {
    for (const [host, text] of rules) await nft(host, ['-f', '-'], `flush ruleset\n${text}`);
  }
}
