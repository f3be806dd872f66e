import { X509Certificate } from 'node:crypto';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CLIENT_HOST, hostAddress } from '../../../playground/core/names.ts';
import { eventually } from '../test-cluster.ts';
import type { Scene } from './scene.ts';

export const DOMAIN = 'shop.example.com';
/** Texts that the storage must not show. */
export const MARKERS = {
  image: 'marker-of-the-image',
  secret: 'marker-of-the-secret',
  service: 'storefront',
};

const DOCKERFILE = `FROM hello-web:1
COPY --chmod=755 index.cgi /www/cgi-bin/
EXPOSE 8080
`;
const PAGE = `#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
echo ${MARKERS.image} $(cat /run/secrets/password)
`;
const LISTS = [
  "skep service ls --format '{{.Name}} {{.Mode}} {{.Image}} {{.Ports}}'",
  "skep secret ls --format '{{.Name}}'",
  'skep user ls --quiet',
  "skep grant ls --format '{{.Name}} {{.Role}} {{.For}}'",
  'skep alert channel ls --quiet',
];

/** Returns the commands that commit a stack whose service has this label. */
export function commitOf(version: string): string {
  const service = `{image: "hello-web:1", stop_grace_period: 0s, deploy: {labels: {version: "${version}"}}}`;
  return `cd blog; echo 'services: {web: ${service}}' > compose.yaml; git add .
    git -c user.name=Ada -c user.email=ada@example.com commit --quiet --message ${version}`;
}

/** Sets up an application with a secret and a certificate, users, and everything that a rehearsal suspends. */
export async function openShop(scene: Scene, host: string): Promise<void> {
  const { cluster, authority, run } = scene;
  const folder = join(cluster.folder, MARKERS.service);
  await mkdir(folder);
  await writeFile(join(folder, 'Dockerfile'), DOCKERFILE);
  await writeFile(join(folder, 'index.cgi'), PAGE);
  const lines = [
    `skep swarm update --acme-server ${authority.server} --acme-email admin@example.com`,
    `cd ${MARKERS.service}; skep deploy --domain ${DOMAIN} --replicas 2`,
    `printf ${MARKERS.secret} | skep secret create password -`,
    `skep service update --detach --secret-add password ${MARKERS.service}`,
    'echo correct-horse-battery | skep user add ada --role admin',
    'echo correct-horse-staple | skep user add linus --role deployer --stack blog',
    'skep service create --detach --name report --schedule "* * * * *" hello-web:1 wget -qO- $RECEIVER/report',
    'skep alert channel add ops --webhook $RECEIVER/alerts',
    'skep alert channel add beat --heartbeat $RECEIVER/heartbeat',
    `git init --quiet blog; ${commitOf('first')}`,
    'skep gitops add $PWD/blog --interval 10s',
  ];
  for (const line of lines) await run(host, line);
}

/** Waits until the site shows its secret with a certificate from the authority, and returns its fingerprint. */
export async function awaitSite({ cluster, run }: Scene, host: string): Promise<string> {
  const target = `--resolve ${DOMAIN}:443:${hostAddress(cluster.state.subnet, host)} https://${DOMAIN}/`;
  let fingerprint = '';
  await eventually(`the site answers on ${host}`, async () => {
    const answer = await run(CLIENT_HOST, `curl -sSk --max-time 5 --write-out '%{certs}' ${target}`);
    if (!answer.startsWith(`${MARKERS.image} ${MARKERS.secret}\n`)) return answer.slice(0, 200);
    const { issuer, fingerprint256 } = new X509Certificate(answer.slice(answer.indexOf('-----BEGIN')));
    fingerprint = fingerprint256;
    return issuer.includes('Pebble') ? '' : `the certificate is from ${issuer}`;
  });
  return fingerprint;
}

/** Returns the lists of services, secrets, users and channels, which a restore must not change. */
export function inventoryOf({ run }: Scene, host: string): Promise<string> {
  return run(host, LISTS.join('\n'));
}
