// Uploads through HAProxy from a distance, and what a slowly read upload costs the other requests of its connection.

import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { SkepError } from '../lib/errors.ts';
import { startIngressHost } from '../test/agent/network/ingress/ingress-namespace.ts';
import { match, routedState } from '../test/agent/network/ingress/sites.ts';

export async function benchUpload(): Promise<void> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-bench-upload-'));
  const host = startIngressHost(folder);
  try {
    await host.apply(routedState({ shop: [{ matches: [match('', { scheme: 'https' })] }] }));
    const script = fileURLToPath(
      new URL(`./upload/distant-client${extname(import.meta.url)}`, import.meta.url),
    );
    const client = host.run(process.execPath, ...process.execArgv, script, folder);
    client.stdout?.pipe(process.stdout);
    client.stderr?.pipe(process.stderr);
    const [exitCode] = await once(client, 'close');
    if (exitCode !== 0) throw new SkepError('INTERNAL', 'an upload has failed');
  } finally {
    await host.close();
    await rm(folder, { recursive: true, force: true });
  }
}
