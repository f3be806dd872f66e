import { stackRequest } from '../../cli/commands/stack/deploy.ts';
import type { DeployStackRequest } from '../../proto/messages.ts';
import { controlMethods } from '../../proto/services.ts';
import type { DesiredStack } from '../../stack/desired/objects.ts';
import { readStack } from '../../stack/read-stack.ts';

/** The number of services that share a network, like the parts of an application. */
const SERVICES_IN_NETWORK = 10;
/** Keeps files below the maximum number of tokens. */
const SERVICES_IN_FILE = 250;

export interface SampleStack {
  readonly services: number;
  readonly configs: number;
  /** The replicas of the first service, which can change between two deploys. */
  readonly replicas?: number;
  readonly otherReplicas?: number;
  readonly image?: string;
}

/**
 * Creates typical stack files with networks, aliases, published ports, dependencies and configs. Large stacks have several
 * files.
 */
export function sampleStackFiles(sample: SampleStack): readonly string[] {
  const files: string[] = [];
  for (let from = 0; from < sample.services; from += SERVICES_IN_FILE) files.push(stackFile(sample, from));
  return files;
}

function stackFile(sample: SampleStack, from: number): string {
  const { services, configs, replicas = 1, otherReplicas = 1, image = 'web:1' } = sample;
  const lines = ['services:'];
  for (let place = from; place < Math.min(from + SERVICES_IN_FILE, services); place++) {
    lines.push(
      `  s${place}:`,
      `    image: ${image}`,
      `    command: ["sleep", "86400"]`,
      `    environment: { LEVEL: info, PEER: "s${(place + 1) % services}" }`,
      `    networks: { n${Math.floor(place / SERVICES_IN_NETWORK)}: { aliases: [alias${place}] } }`,
      `    deploy: { replicas: ${place === 0 ? replicas : otherReplicas} }`,
    );
    if (place % 10 === 1) lines.push(`    ports: ["${10_000 + place}:80"]`);
    if (place % 10 === 2) lines.push(`    depends_on: [s${place - 1}]`);
    if (configs > 0) lines.push(`    configs: [c${place % configs}]`);
  }
  if (from > 0) return `${lines.join('\n')}\n`;
  lines.push('networks:');
  for (let place = 0; place * SERVICES_IN_NETWORK < services; place++) lines.push(`  n${place}: {}`);
  if (configs > 0) lines.push('configs:');
  for (let place = 0; place < configs; place++) {
    lines.push(`  c${place}: { content: "level = ${place}\\nname = config-${place}\\n" }`);
  }
  return `${lines.join('\n')}\n`;
}

/** Parses the files of a sample. */
export function readSample(sample: SampleStack): DesiredStack {
  const texts = sampleStackFiles(sample);
  const paths = texts.map((_text, place) => `/stack/${place}.yml`);
  const contents = new Map<string, Uint8Array | null>(
    texts.map((text, place) => [paths[place] ?? '', Buffer.from(text)]),
  );
  contents.set('/stack/.env', null);
  const { result, findings } = readStack(
    'shop',
    { files: paths, folder: '/stack', environment: {} },
    contents,
  );
  if (result === undefined) throw new Error(`the sample cannot be read: ${findings[0]?.message}`);
  return result;
}

/** Returns the request of `skep stack deploy`, encoded and decoded like over a connection. */
export async function sampleRequest(sample: SampleStack): Promise<DeployStackRequest> {
  const { request } = controlMethods.deployStack;
  const terminal = { environment: {}, writeError: () => undefined };
  return request.decode(request.encode(await stackRequest({ terminal }, {}, readSample(sample))));
}
