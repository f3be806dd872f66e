import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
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

/** Creates an image on the first host from Debian's packages. */
export async function makeWebImage(folder: string): Promise<void> {
  const archive = join(folder, 'web.tar');
  const example = join(projectRoot(), 'cluster-examples');
  await requireCommand(
    [
      ...[join(example, 'from-debian', 'build-rootfs.sh'), '--files', join(example, 'nginx', 'files')],
      ...['--leave-out', 'perl-base,debconf,ucf', archive, 'nginx-light', 'iperf3', 'busybox-static'],
    ],
    { timeoutMs: 120_000 },
  );
  await skepIn('h1', ['image', 'import', archive, WEB_IMAGE]);
}

/** Returns flags for a service that listens on `port`, and writes its configuration to `folder`. */
export async function webFlags(folder: string, port: number): Promise<readonly string[]> {
  const path = join(folder, `nginx-${port}.conf`);
  await writeFile(path, configuration(port));
  return ['--mount', `type=bind,source=${path},target=/etc/nginx/nginx.conf,readonly`];
}
