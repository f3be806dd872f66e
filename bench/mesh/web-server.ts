import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists } from '../../platform/files.ts';
import { projectRoot } from '../../platform/project.ts';
import { requireCommand } from '../../playground/command.ts';
import { skepIn } from '../playground-hosts.ts';

/** The image of nginx and iperf3. */
export const WEB_IMAGE = 'web:1';

function configuration(port: number): string {
  return `daemon off; worker_processes 1; pid /run/nginx.pid; error_log /dev/stderr error;
events { worker_connections 1024; }
http { access_log off; keepalive_requests 1000000000;
  server { listen ${port} backlog=4096; location / { default_type text/plain; return 200 "ok\\n"; } } }
`;
}

/** Returns an archive from Debian's packages, which is made once. */
export async function fetchWebArchive(): Promise<string> {
  const archive = join(projectRoot(), 'build', 'bench-web.tar');
  if (await pathExists(archive)) return archive;
  const example = join(projectRoot(), 'cluster-examples');
  await requireCommand(
    [
      ...[join(example, 'from-debian', 'build-rootfs.sh'), '--files', join(example, 'nginx', 'files')],
      ...['--leave-out', 'perl-base,debconf,ucf', archive, 'nginx-light', 'iperf3', 'busybox-static'],
    ],
    { timeoutMs: 120_000 },
  );
  return archive;
}

/** Creates the image on the first host. */
export async function makeWebImage(): Promise<void> {
  await skepIn('h1', ['image', 'import', await fetchWebArchive(), WEB_IMAGE]);
}

/** Returns flags for a service that listens on `port`, and writes its configuration to `folder`. */
export async function webFlags(folder: string, port: number): Promise<readonly string[]> {
  const path = join(folder, `nginx-${port}.conf`);
  await writeFile(path, configuration(port));
  return ['--mount', `type=bind,source=${path},target=/etc/nginx/nginx.conf,readonly`];
}
