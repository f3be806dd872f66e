import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { certifyDockerServer } from '../../../manager/ca/docker-access.ts';
import { createRootAuthority } from '../../../manager/ca/root-authority.ts';
import { projectRoot } from '../../../platform/project.ts';
import { systemRandom } from '../../../platform/system-clock.ts';

export const PROGRAMS = join(projectRoot(), 'dist/test/cluster/sign-on');

/** Writes what `provider-program.ts` needs, and its authority as provider-root.pem. */
export async function writeProviderFiles(folder: string, address: string): Promise<void> {
  const now = { nowMs: Date.now(), random: systemRandom };
  const authority = await createRootAuthority(now);
  const issued = await certifyDockerServer({ authority }, { ...now, hosts: [address] });
  const files = {
    'provider-root.pem': authority.certificatePem,
    'provider.pem': issued.certificatePem,
    'provider.key': issued.keyPem,
    offset: '0',
  };
  for (const [name, content] of Object.entries(files)) await writeFile(join(folder, name), content);
}
