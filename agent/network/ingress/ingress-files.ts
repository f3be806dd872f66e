import { mkdir, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pathExists, replaceFile } from '../../../platform/files.ts';
import {
  CERTIFICATE_LIST_FILE,
  configurationText,
  EMPTY_FOLDER,
  mapFileName,
  NODE_CERTIFICATE_FILE,
} from './core/configuration.ts';
import { errorFile } from './core/cut-requests.ts';
import {
  CERTIFICATE_FOLDER,
  type IngressPlan,
  MAP_FILES,
  type PlannedCertificate,
} from './core/ingress-plan.ts';
import { SCRIPTS } from './core/scripts.ts';
import { MAINTENANCE_FILE, NOT_FOUND_FILE } from './core/step-lines.ts';
import { CONFIGURATION_FILE } from './haproxy-process.ts';

/** `frame` holds the sections that all services share. `mark` is a digest that identifies the configuration. */
export interface MarkedFrame {
  readonly frame: string;
  readonly mark: string;
}

/** Writes everything that HAProxy reads at a start or reload. The configuration comes last. */
export async function writeIngressFiles(
  folder: string,
  plan: IngressPlan,
  { frame, mark }: MarkedFrame,
  createNodeCertificate: () => Promise<string>,
): Promise<void> {
  // The workers run as another user, and need access to the socket in this folder.
  await mkdir(join(folder, EMPTY_FOLDER), { recursive: true, mode: 0o711 });
  await mkdir(join(folder, CERTIFICATE_FOLDER), { recursive: true, mode: 0o700 });
  const write = (name: string, text: string) => replaceFile(join(folder, name), text, { durably: false });
  const nodeCertificate = join(folder, NODE_CERTIFICATE_FILE);
  if (!(await pathExists(nodeCertificate))) await write(NODE_CERTIFICATE_FILE, await createNodeCertificate());
  const tables = MAP_FILES.map((file) => {
    const lines = [...plan.maps[file]].map(([key, value]) => `${key} ${value}\n`);
    return [mapFileName(file), lines.join('')] as const;
  });
  const list = plan.certificates.map(({ file }) => `${file}\n`);
  await Promise.all([
    ...[...FIXED_FILES, ...tables, [CERTIFICATE_LIST_FILE, list.join('')] as const].map((entry) =>
      write(...entry),
    ),
    writeCertificates(folder, [...plan.certificates, ...plan.roots]),
  ]);
  await write(CONFIGURATION_FILE, configurationText(frame, plan, mark));
}

/** A certificate's file name contains a digest of its content, so an existing file is already correct. */
async function writeCertificates(folder: string, certificates: readonly PlannedCertificate[]): Promise<void> {
  for (const { file, pem } of certificates) {
    const path = join(folder, file);
    if (!(await pathExists(path))) await replaceFile(path, pem, { durably: false });
  }
  const planned = new Set(certificates.map(({ file }) => file));
  for (const name of await readdir(join(folder, CERTIFICATE_FOLDER))) {
    const file = `${CERTIFICATE_FOLDER}/${name}`;
    if (!planned.has(file)) await rm(join(folder, file), { force: true });
  }
}

/** The time in `Retry-After`, which only a request that no task has seen may get. */
const RETRY_SECONDS = 5;

function page(title: string, text: string): string {
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>${title}</title>
<style>
body { font: 18px/1.5 system-ui, sans-serif; max-width: 32em; margin: 20vh auto; padding: 0 1em; color: #333 }
@media (prefers-color-scheme: dark) { body { background: #222; color: #ddd } }
</style>
<h1>${title}</h1>
<p>${text}</p>
</html>
`;
}

function errorResponse(status: string, title: string, text: string, ...others: readonly string[]): string {
  const headers = [
    `HTTP/1.1 ${status}`,
    'Content-Type: text/html; charset=utf-8',
    'Cache-Control: no-store',
    ...others,
  ];
  return [...headers, '', page(title, text)].join('\r\n');
}

/** The files that are the same on all nodes, by name: the pages that HAProxy answers itself, and its scripts. */
export const FIXED_FILES: ReadonlyMap<string, string> = new Map([
  ...SCRIPTS,
  [NOT_FOUND_FILE, page('Not found', 'No service of this cluster has this domain and path.')],
  [
    MAINTENANCE_FILE,
    page('Maintenance', 'This site is being maintained. Please try again in a few minutes.'),
  ],
  [
    errorFile(408),
    errorResponse('400 Bad Request', 'Incomplete request', 'The rest of the request did not arrive.'),
  ],
  [
    errorFile(502),
    errorResponse('502 Bad Gateway', 'Invalid answer', 'The service of this site gave no valid answer.'),
  ],
  [
    errorFile(503),
    errorResponse(
      '503 Service Unavailable',
      'Not available',
      'No task of this service is ready. Please try again in a moment.',
      `Retry-After: ${RETRY_SECONDS}`,
    ),
  ],
  [
    errorFile(504),
    errorResponse('504 Gateway Timeout', 'No answer', 'The service of this site took too long to answer.'),
  ],
]);
