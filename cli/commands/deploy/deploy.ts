import { readdir, writeFile } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { allows, type Holder, isLimited, rightsOf } from '../../../lib/access/rights.ts';
import type { BuildRecord, Service } from '../../../lib/domain/objects.ts';
import { hasCode, SkepError, systemCodeOf } from '../../../lib/errors.ts';
import { ingressOf, urlOf } from '../../../lib/ingress/ingress.ts';
import { versionOfRange } from '../../../lib/network/port-access.ts';
import { mainContainerOf } from '../../../lib/services/sidecars.ts';
import { hasPort } from '../../../lib/settings/route-text.ts';
import { STACK_LABEL, stackOf } from '../../../lib/text/labels.ts';
import { pathExists } from '../../../platform/files.ts';
import type { ServiceResponse, UpdateServiceRequest } from '../../../proto/messages.ts';
import type { Context, ControlClient, Terminal } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readFileIfThere } from '../../user-file.ts';
import { openBuildSource } from '../builder/build-context.ts';
import { runBuild } from '../builder/run-build.ts';
import { keepLeftOut } from '../builder/static-site.ts';
import { addListOption } from '../options.ts';
import { awaitConvergence } from '../service/convergence.ts';
import { createService } from '../service/create.ts';
import { withOutputOfFailure } from '../service/deploy-output.ts';
import { updateService } from '../service/update.ts';
import { buildSettingsOf } from '../stack/build-images.ts';
import { deployStack, rollbackFields } from '../stack/deploy.ts';
import { COMPOSE_FILE_NAMES, warnOfOverrideFile } from '../stack/read-files.ts';
import { type SuggestedDockerfile, suggestDockerfile } from './dockerfile.ts';
import { withRepeatedWarnings } from './repeated-warnings.ts';
import { nameInStackFile } from './stack-name.ts';
import { copiesVariablesFile, VARIABLES_FILE, withVariablesOfFiles } from './variables.ts';

const DOCKERFILE = 'Dockerfile';
const IGNORE_FILE = '.dockerignore';
const STACK_FILES = [
  ...COMPOSE_FILE_NAMES,
  ...['docker-stack.yaml', 'docker-stack.yml', 'stack.yaml', 'stack.yml'],
];
/** Flags that apply only when a Dockerfile is deployed. A stack file contains these settings itself. */
export const SERVICE_FLAGS: readonly string[] = ['domain', 'env', 'publish', 'replicas'];

export interface DeployFolderOptions {
  /** Absent = `name:` of the stack file, or the name of the folder. */
  readonly name?: string | undefined;
  /** Values of `SERVICE_FLAGS`, as `skep service create` reads them. */
  readonly serviceFlags?: Flags;
  readonly environmentFiles?: readonly string[];
  readonly mayWriteDockerfile?: boolean;
  readonly isDetached?: boolean;
  readonly isQuiet?: boolean;
  readonly rollsBackOnFailure?: boolean | undefined;
}

export function stackFileIn(names: readonly string[]): string | undefined {
  return STACK_FILES.find((file) => names.includes(file));
}

/** Warns if a folder has several stack files, of which only the first is deployed. */
export function warnOfOtherStackFiles({ terminal, onWarning }: Context, names: readonly string[]): void {
  const [used, ...others] = STACK_FILES.filter((file) => names.includes(file));
  if (others.length === 0) return;
  const text = `${used} is deployed, and not ${others.join(' or ')}`;
  terminal.writeError(`Warning: ${text}\n`);
  onWarning?.(text);
}

async function namesIn(folder: string): Promise<readonly string[]> {
  try {
    return await readdir(folder);
  } catch (thrown) {
    const code = systemCodeOf(thrown);
    if (code === 'ENOENT') throw new SkepError('NOT_FOUND', `${folder} does not exist`);
    if (code === 'ENOTDIR') throw new SkepError('NOT_FOUND', `${folder} is not a folder`);
    throw thrown;
  }
}

/** Derives a valid service or stack name from the name of a directory. */
function nameOfFolder(folder: string): string {
  return basename(folder)
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .replace(/^-+|-+$/g, '');
}

function requireNameOfFolder(folder: string): string {
  const name = nameOfFolder(folder);
  if (name === '') throw new UsageError(`cannot derive a service name from ${folder}`, 'use --name NAME');
  return name;
}

/**
 * Generates a Dockerfile for the application in a directory. Throws NOT_FOUND when the type of application is unknown
 * or `mayCreate` is false. `folderName` is the name of the directory in errors.
 */
export async function writeDockerfile(
  folder: string,
  names: readonly string[],
  { folderName, mayCreate }: { readonly folderName: string; readonly mayCreate: boolean },
): Promise<SuggestedDockerfile> {
  const suggested = suggestDockerfile(names);
  const message = `${folderName} has neither a ${DOCKERFILE} nor a stack file (${STACK_FILES.slice(0, 2).join(', ')}, …)`;
  if (suggested === undefined) {
    throw new SkepError('NOT_FOUND', message, { help: `add a ${DOCKERFILE} that starts your program` });
  }
  if (!mayCreate) {
    const help = `--init writes a ${DOCKERFILE} based on ${suggested.detectedFile}`;
    throw new SkepError('NOT_FOUND', message, { help });
  }
  await writeFile(join(folder, DOCKERFILE), suggested.text, { flag: 'wx' });
  return suggested;
}

/** Writes a Dockerfile and its `.dockerignore`. Existing lines of that come last, so they win. */
export async function initFolder(
  terminal: Terminal,
  folder: string,
  names: readonly string[],
  mayCreate: boolean,
): Promise<void> {
  const path = join(folder, IGNORE_FILE);
  const existing = await readFileIfThere(path, IGNORE_FILE);
  const { ignored } = await writeDockerfile(folder, names, { folderName: folder, mayCreate });
  await writeFile(path, [...ignored, existing ?? ''].join('\n'));
  terminal.writeError(
    `Wrote ${join(folder, DOCKERFILE)} and ${IGNORE_FILE}; check them, and commit them with your application\n`,
  );
}

async function buildFolder(
  context: Context,
  folder: string,
  { name, stack }: ServicePlace,
  { environmentFiles = [], isQuiet = false }: DeployFolderOptions,
): Promise<void> {
  const { terminal } = context;
  const choices = buildSettingsOf(context, { tag: [name], quiet: isQuiet });
  const source = await openBuildSource(
    terminal,
    folder,
    undefined,
    context.checkout,
    environmentFiles.map((file) => resolve(file)),
  );
  try {
    if (copiesVariablesFile(source) && (await pathExists(join(folder, VARIABLES_FILE)))) {
      terminal.writeError(
        `Warning: the ${DOCKERFILE} copies ${VARIABLES_FILE}, so everybody with the image can read it (add it to .dockerignore)\n`,
      );
    }
    await keepLeftOut(context, folder, source, environmentFiles);
    await runBuild(context, { ...choices, ...(stack && { stack }) }, source, []);
  } finally {
    await source.discard();
  }
}

/**
 * Applies the ports that the image exposes. A single exposed port becomes the default port of the domains. Without
 * `--domain` and `--publish`, all exposed ports are published.
 */
async function withImagePorts(context: Context, image: string, flags: Flags): Promise<Flags> {
  const domains = listFlag(flags, 'domain');
  const published = listFlag(flags, 'publish');
  // The entries have the form `8080/tcp`.
  const exposed = (await context.local().inspectImage({ reference: image })).config.exposedPorts;
  const [port] = (exposed[0] ?? '').split('/');
  if (domains.length > 0 && exposed.length === 1) {
    const withPort = domains.map((text) => (hasPort(text) ? text : `${text},port=${port}`));
    return { ...flags, domain: withPort };
  }
  return domains.length + published.length > 0 ? flags : { ...flags, publish: exposed };
}

export async function findService(context: Context, name: string): Promise<Service | undefined> {
  const { services } = await context.control().listServices({});
  return services.find(({ spec }) => spec.name === name);
}

async function printAddresses(context: Context, service: Service): Promise<void> {
  const ingress = ingressOf(service.spec);
  const urls = ingress?.routes.map((route) => urlOf(ingress, route)) ?? [];
  const host = (await context.local().info({})).advertiseAddress.replace(/:\d+$/, '');
  const ports = service.endpoint?.ports ?? service.spec.endpoint.ports;
  const published = ports
    .filter(({ protocol, publishedPort }) => protocol === 'tcp' && publishedPort > 0)
    .flatMap(({ publishedPort, access }) => {
      // A range does not say which of its addresses a node has.
      const hosts = access?.addresses.length
        ? access.addresses.filter((range) => !range.includes('/'))
        : [host];
      const inUrl = (address: string) =>
        address !== host && versionOfRange(address) === 6 ? `[${address}]` : address;
      return hosts.map((address) => `http://${inUrl(address)}:${publishedPort}`);
    });
  for (const address of [...urls, ...published]) context.terminal.writeOut(`${address}\n`);
}

interface ServicePlace {
  readonly name: string;
  /** Absent = the service is in no stack. */
  readonly stack?: string;
}

/** Returns the place of the service for a Dockerfile. That of a deployer is in a stack, and begins with its name. */
async function placeOfFolder(context: Context, name: string): Promise<ServicePlace> {
  let caller: Holder;
  try {
    const identity = await context.control().whoAmI({});
    caller = { ...identity, rights: { items: identity.rights } };
  } catch (thrown) {
    // Earlier managers have no deployers.
    if (hasCode(thrown, 'UNIMPLEMENTED')) return { name };
    throw thrown;
  }
  const rights = rightsOf(caller).filter((right) => allows(right, 'deploy') && right.service === undefined);
  if (!isLimited(caller) || rights.length === 0) return { name };
  const stacks = rights.flatMap(({ stack = name.split('_').slice(0, -1).join('_') }) => stack || []);
  const [stack] = stacks
    .filter((one) => name.startsWith(`${one}_`))
    .sort((left, right) => right.length - left.length);
  if (stack !== undefined) return { name, stack };
  const [only] = stacks;
  if (only !== undefined && rights.length === 1) return { name: `${only}_${name}`, stack: only };
  throw new UsageError(`the service ${name} needs a stack`, `use --name ${only ?? 'STACK'}_${name}`);
}

/** Creates or updates the service, and waits until it runs. */
async function rollOut(
  context: Context,
  name: string,
  before: Service | undefined,
  { serviceFlags: flags = {}, isDetached = false, isQuiet = false }: DeployFolderOptions,
  check: (serviceId: string) => Promise<void>,
): Promise<void> {
  let stored: ServiceResponse;
  if (before === undefined) {
    const serviceFlags = await withImagePorts(context, name, flags);
    // This update policy keeps the service available during later deploys, even if they fail.
    const updatePolicy = { updateOrder: 'start-first', updateFailureAction: 'rollback' };
    stored = await createService(context, name, [], {
      ...serviceFlags,
      name,
      ...updatePolicy,
      detach: true,
      quiet: isQuiet,
    });
  } else {
    const { domain, env, publish, ...others } = flags;
    const hasDomains = listFlag(flags, 'domain').length > 0;
    const domainAdd = hasDomains ? (await withImagePorts(context, name, flags)).domain : domain;
    const added = { domainAdd, envAdd: env, publishAdd: publish };
    stored = await updateService(context, name, {
      ...others,
      image: name,
      ...added,
      detach: true,
      quiet: isQuiet,
    });
  }
  if (isDetached) return;
  const { service, revision, deployId } = stored;
  const earlierStatus = before?.updateStatus;
  await awaitConvergence(context, {
    serviceId: service.id,
    serviceName: name,
    operation: before === undefined ? 'create' : 'update',
    quiet: isQuiet,
    deployId,
    check: () => check(service.id),
    ...(earlierStatus === undefined ? {} : { earlierStatus }),
    ...(revision === undefined ? {} : { revision }),
  });
}

/** Returns a context whose changes of a service tell the managers about its build, and what to do if it fails. */
function withDeployFields(
  context: Context,
  build: BuildRecord | undefined,
  rollback: Pick<UpdateServiceRequest, 'rollbackOnFailure'>,
): Context {
  const built = build === undefined ? {} : { build };
  const control = (): ControlClient => {
    const client = context.control();
    return {
      ...client,
      createService: (request, options) => client.createService({ ...request, ...built }, options),
      updateService: (request, options) =>
        client.updateService({ ...request, ...built, ...rollback }, options),
    };
  };
  return { ...context, control };
}

/** An application that gains or loses its stack file gets new services, and nothing removes the earlier ones. */
function warnOfEarlierForm({ terminal }: Context, kind: 'service' | 'stack', name: string): void {
  terminal.writeError(
    `Warning: the ${kind} ${name} is not part of this deploy, and keeps running with its domains and ports; ` +
      `if it is an earlier version, remove it with skep ${kind} rm ${name}\n`,
  );
}

async function deployDockerfile(
  context: Context,
  folder: string,
  place: ServicePlace,
  options: DeployFolderOptions,
): Promise<void> {
  const { name, stack } = place;
  const { environmentFiles = [] } = options;
  const before = await findService(context, name);
  const image = before && mainContainerOf(before.spec.task).image;
  if (image !== undefined && image !== `${name}:latest`) {
    throw new SkepError('ALREADY_EXISTS', `service ${name} already exists with a different image, ${image}`, {
      help: 'choose another service name with --name',
    });
  }
  const hasVariablesFile = await pathExists(join(folder, VARIABLES_FILE));
  if (before === undefined && hasVariablesFile && environmentFiles.length === 0) {
    context.terminal.writeError(
      `Warning: ${VARIABLES_FILE} does not set variables of the service (use skep deploy --env-file ${VARIABLES_FILE})\n`,
    );
  }
  const serviceFlags = {
    ...(await withVariablesOfFiles(context, options.serviceFlags ?? {}, environmentFiles)),
    ...(before === undefined && stack !== undefined ? { label: [`${STACK_LABEL}=${stack}`] } : {}),
  };
  const rollback = await rollbackFields(context, options.rollsBackOnFailure === true);
  const builds: BuildRecord[] = [];
  await buildFolder({ ...context, onBuilt: (_, build) => builds.push(build) }, folder, place, options);
  await withOutputOfFailure(context, before, (check) =>
    rollOut(
      withDeployFields(context, builds[0], rollback),
      name,
      before,
      { ...options, serviceFlags },
      check,
    ),
  );
  const { services } = await context.control().listServices({});
  const service = services.find(({ spec }) => spec.name === name);
  if (service !== undefined) await printAddresses(context, service);
  if (services.some((other) => stackOf(other) === name)) warnOfEarlierForm(context, 'stack', name);
}

async function deployStackFile(
  context: Context,
  folder: string,
  file: string,
  options: DeployFolderOptions,
): Promise<void> {
  const { serviceFlags = {}, environmentFiles = [], isDetached = false, isQuiet = false } = options;
  const unused = SERVICE_FLAGS.find((flag) => serviceFlags[flag] !== undefined);
  if (unused !== undefined)
    throw new UsageError(`--${unused} works only with a ${DOCKERFILE}`, `set it in ${file}`);
  const files = { files: [join(folder, file)], environmentFiles };
  const name =
    options.name ??
    (await nameInStackFile(context, files, nameOfFolder(folder))) ??
    requireNameOfFolder(folder);
  await warnOfOverrideFile(context, join(folder, file));
  warnOfOtherStackFiles(context, await readdir(folder));
  await deployStack(context, name, {
    ...files,
    isDetached,
    isQuiet,
    rollsBackOnFailure: options.rollsBackOnFailure,
  });
  const { services } = await context.control().listServices({});
  for (const service of services) {
    if (stackOf(service) === name) await printAddresses(context, service);
  }
  const single = services.find(({ spec }) => spec.name === name);
  if (single !== undefined && mainContainerOf(single.spec.task).image === `${name}:latest`)
    warnOfEarlierForm(context, 'service', name);
}

export async function deployFolder(
  context: Context,
  folderArgument: string | undefined,
  options: DeployFolderOptions,
): Promise<void> {
  const folder = resolve(folderArgument ?? '.');
  const names = await namesIn(folder);
  const stackFile = stackFileIn(names);
  if (stackFile !== undefined) return deployStackFile(context, folder, stackFile, options);
  const name = options.name ?? requireNameOfFolder(folder);
  if (!names.includes(DOCKERFILE))
    await initFolder(context.terminal, folder, names, options.mayWriteDockerfile === true);
  return deployDockerfile(context, folder, await placeOfFolder(context, name), options);
}

function folderOptionsOf(flags: Flags): DeployFolderOptions {
  return {
    name: textFlag(flags, 'name'),
    serviceFlags: Object.fromEntries(Object.entries(flags).filter(([flag]) => SERVICE_FLAGS.includes(flag))),
    environmentFiles: listFlag(flags, 'envFile'),
    mayWriteDockerfile: booleanFlag(flags, 'init') === true,
    rollsBackOnFailure: booleanFlag(flags, 'rollbackOnFailure'),
    isDetached: booleanFlag(flags, 'detach') === true,
    isQuiet: booleanFlag(flags, 'quiet') === true,
  };
}

const EXAMPLES = `
Examples:
  skep deploy
  skep deploy --domain shop.example.com
  skep deploy --name api --env LOG=debug ./api
`;

export function addServiceFlags(command: SkepCommand): void {
  command.option('--replicas <number>', 'Number of tasks');
  addListOption(
    command,
    '--domain <host[/path][:port]>',
    'Domain with HTTPS; the default port is the one that the image exposes',
  );
  addListOption(
    command,
    '-p, --publish <port>',
    'Publish a port (default without a domain: the ports that the image exposes)',
  );
  addListOption(command, '-e, --env <KEY=value>', 'Set environment variables');
}

export function addDeployFolder(parent: SkepCommand, context: Context): void {
  const command = parent
    .command('deploy')
    .description('Build the application in a folder, and run it on the swarm');
  command
    .argument('[folder]', 'folder with a Dockerfile or a stack file (default: the current one)')
    .option(
      '--name <name>',
      'Name of the service or stack (default: name: in the stack file, or the name of the folder)',
    )
    .option('--init', 'Write a Dockerfile for a Node.js, Python or static application that has none')
    .option('--rollback-on-failure', 'Take the whole deploy back if it fails')
    .option('-d, --detach', 'Exit immediately instead of waiting')
    .option('-q, --quiet', 'Suppress progress output');
  addServiceFlags(command);
  addListOption(
    command,
    '--env-file <file>',
    'Read environment variables from a file; with a stack file, its variables instead of .env',
  );
  command.addHelpText('after', EXAMPLES);
  command.action((folder: string | undefined, flags: Flags) =>
    withRepeatedWarnings(context, (watched) => deployFolder(watched, folder, folderOptionsOf(flags))),
  );
}
