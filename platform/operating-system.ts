import { readFile } from 'node:fs/promises';
import type { OperatingSystem } from '../lib/images/platform.ts';
import { pathExists } from './files.ts';

/** Returns a value of os-release(5), without quotes. */
function variableIn(text: string, name: string): string | undefined {
  return new RegExp(`^${name}=(["']?)(.*)\\1$`, 'm').exec(text)?.[2];
}

export async function localOperatingSystem(): Promise<OperatingSystem> {
  const [text, hasCgroupV2] = await Promise.all([
    readFile('/etc/os-release', 'utf8').catch(() => ''),
    pathExists('/sys/fs/cgroup/cgroup.controllers'),
  ]);
  return {
    name: variableIn(text, 'PRETTY_NAME') ?? variableIn(text, 'NAME') ?? 'Linux',
    version: variableIn(text, 'VERSION_ID') ?? '',
    cgroupVersion: hasCgroupV2 ? '2' : '1',
  };
}
