import { execFileSync } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { endChild, isInstalled, startProgram, untilAnswers } from '../peer-programs.ts';

const START_TIMEOUT_MS = 10_000;

export interface Registry {
  /** `host:port`, as in references. */
  readonly address: string;
  /** Pushes an image from a docker-archive. */
  fill(archive: string, name: string): void;
  close(): Promise<void>;
}

/** True if the programs for a registry are installed. */
export function canServeImages(): boolean {
  return isInstalled('docker-registry') && isInstalled('skopeo');
}

/** Starts Debian's registry without TLS. */
export async function startRegistry(folder: string, address: string): Promise<Registry> {
  await mkdir(join(folder, 'blobs'), { recursive: true });
  const config = join(folder, 'config.yml');
  await writeFile(
    config,
    [
      'version: 0.1',
      'log: { level: error }',
      `storage: { filesystem: { rootdirectory: ${join(folder, 'blobs')} } }`,
      `http: { addr: "${address}" }`,
      '',
    ].join('\n'),
  );
  const child = startProgram(['docker-registry', 'serve', config], join(folder, 'registry.log'));
  await untilAnswers(async () => {
    if (!(await fetch(`http://${address}/v2/`)).ok) throw new Error('the registry is not ready');
  }, START_TIMEOUT_MS);
  return {
    address,
    fill: (archive, name) => {
      execFileSync('skopeo', [
        ...['copy', '--quiet', '--dest-tls-verify=false'],
        ...[`docker-archive:${archive}`, `docker://${address}/${name}`],
      ]);
    },
    close: () => endChild(child),
  };
}
