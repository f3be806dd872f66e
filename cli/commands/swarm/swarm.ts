import { type FileHandle, open } from 'node:fs/promises';
import { RIGHTS_HELP } from '../../../lib/access/rights.ts';
import { DEFAULT_API_PORT } from '../../../lib/defaults.ts';
import { SkepError } from '../../../lib/errors.ts';
import { otherPortsNotice } from '../../../lib/network/beside-docker.ts';
import { counted, formatByteSize } from '../../../lib/text/units.ts';
import type { RootRotationStatus, RotateRootRequest, SwarmRestoreRequest } from '../../../proto/messages.ts';
import { SWARM_CALL_TIMEOUT_MS } from '../../../proto/method.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags, flagName, textFlag } from '../../flag-values.ts';
import { ellipsis } from '../../format/table.ts';
import { createLiveDisplay } from '../../terminal.ts';
import { INTERRUPTED_EXIT_CODE, type SkepCommand, UsageError } from '../../usage.ts';
import { readNamedFile } from '../../user-file.ts';
import { addRefusedOption } from '../options.ts';
import { addSwarmBackup } from './backup.ts';
import { addSwarmCheck } from './check.ts';
import { addSwitchOptions, checkSwitch, followSwitch, requireStoredEncryption } from './encryption-switch.ts';
import { addIngressOptions, applyIngressFlags, requireStoredIngress } from './ingress-flags.ts';
import {
  addClusterOptions,
  addInit,
  applyClusterFlags,
  availabilityFlag,
  firstManagerText,
  joinInstructions,
  readAcmeBinding,
} from './init.ts';
import { awaitHandshakes, warnAfterRestore, warnOfPlainTraffic } from './new-member.ts';
import { addSwarmRestore } from './restore.ts';
import { addUnlock, fetchUnlockKey, unlockInstructions } from './unlock.ts';
import { requireNewFile, writeFileAtomically } from './whole-file.ts';

async function join(context: Context, remoteAddress: string, flags: Flags): Promise<void> {
  const token = textFlag(flags, 'token');
  if (token === undefined) {
    throw new UsageError('--token is missing', 'print a token on a manager: skep swarm join-token worker');
  }
  const request = {
    token,
    remoteAddress: /:\d+$/.test(remoteAddress) ? remoteAddress : `${remoteAddress}:${DEFAULT_API_PORT}`,
    advertiseAddress: textFlag(flags, 'advertiseAddr') ?? '',
    listenAddress: textFlag(flags, 'listenAddr') ?? '',
    dataPathAddress: textFlag(flags, 'dataPathAddr') ?? '',
    availability: availabilityFlag(flags),
  };
  const { role, encrypts, otherPorts } = await context
    .local()
    .swarmJoin(request, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  context.terminal.writeOut(`This node joined a swarm as a ${role}.\n`);
  if (otherPorts !== undefined) context.terminal.writeOut(otherPortsNotice(otherPorts));
  await (encrypts === true ? awaitHandshakes(context) : warnOfPlainTraffic(context));
}

async function managerAddress(context: Context): Promise<string> {
  const info = await context.local().info({});
  const address = info.advertiseAddress || info.managers[0]?.address || '';
  if (address === '') throw new SkepError('FAILED_PRECONDITION', 'this node does not know a swarm manager');
  return /:\d+$/.test(address) ? address : `${address}:${DEFAULT_API_PORT}`;
}

async function joinToken(context: Context, role: string, flags: Flags): Promise<void> {
  if (role !== 'worker' && role !== 'manager') {
    throw new UsageError(`unknown role "${role}"`, 'use worker or manager');
  }
  const { terminal } = context;
  const quiet = booleanFlag(flags, 'quiet') === true;
  let cluster = await context.control().getCluster({});
  if (booleanFlag(flags, 'rotate') === true) {
    cluster = await context.control().updateCluster({
      version: cluster.version,
      rotateWorkerToken: role === 'worker',
      rotateManagerToken: role === 'manager',
      rotateUnlockKey: false,
    });
    if (!quiet) terminal.writeOut(`Successfully rotated ${role} join token.\n\n`);
  }
  const token = cluster.joinTokens[role];
  if (token === '')
    throw new SkepError('PERMISSION_DENIED', 'you may not see the join tokens: that needs the role admin', {
      help: RIGHTS_HELP,
    });
  terminal.writeOut(quiet ? `${token}\n` : joinInstructions(role, token, await managerAddress(context)));
}

async function update(context: Context, flags: Flags): Promise<void> {
  if (Object.keys(flags).length === 0) {
    throw new UsageError('nothing to update', 'see skep swarm update --help');
  }
  const cluster = await context.control().getCluster({ withoutTokens: true });
  const ingress = applyIngressFlags(cluster.spec.ingress, flags);
  const spec = { ...applyClusterFlags(cluster.spec, flags), ...(ingress === undefined ? {} : { ingress }) };
  const acmeBinding = await readAcmeBinding(flags);
  await checkSwitch(context, cluster, flags);
  const updated = await context.control().updateCluster({
    version: cluster.version,
    spec,
    rotateWorkerToken: false,
    rotateManagerToken: false,
    rotateUnlockKey: false,
    ...(acmeBinding === undefined ? {} : { acmeBinding }),
  });
  if (flags.replaceAfter !== undefined && updated.spec.replaceAfterMs === undefined) {
    throw new SkepError(
      'FAILED_PRECONDITION',
      'the managers run an earlier version of Skep, which ignored --replace-after',
      {
        help: 'upgrade all managers first',
      },
    );
  }
  requireStoredEncryption(flags, updated);
  if (ingress !== undefined) requireStoredIngress(ingress, updated);
  for (const warning of updated.warnings ?? []) context.terminal.writeError(`Warning: ${warning}\n`);
  context.terminal.writeOut('Swarm updated.\n');
  if (spec.autolockManagers && !cluster.spec.autolockManagers) {
    context.terminal.writeOut(`\n${unlockInstructions(await fetchUnlockKey(context))}`);
  }
  await followSwitch(context, { before: cluster, after: updated }, flags);
}

async function leave(context: Context, flags: Flags): Promise<void> {
  const force = booleanFlag(flags, 'force') === true;
  await context.local().swarmLeave({ force }, { timeoutMs: SWARM_CALL_TIMEOUT_MS });
  context.terminal.writeOut('Node left the swarm.\n');
}

export function addSwarm(program: SkepCommand, context: Context): void {
  const swarm = program.command('swarm').description('Manage the swarm');
  addInit(swarm, context);
  const joinCommand = swarm.command('join').description('Join a swarm as a node and/or manager');
  joinCommand
    .argument('<host:port>', 'address of a manager')
    .option('--token <token>', 'Token for entry into the swarm')
    .option('--advertise-addr <address[:port]>', 'Advertised address')
    .option('--listen-addr <address[:port]>', 'Listen address (default 0.0.0.0:2377)')
    .option('--data-path-addr <address>', 'Address to use for data path traffic')
    .option('--availability <word>', 'Availability of the node: active, pause or drain')
    .action((remote: string, flags: Flags) => join(context, remote, flags));

  const token = swarm.command('join-token').description('Manage join tokens');
  token
    .argument('<worker|manager>')
    .option('--rotate', 'Rotate join token')
    .option('-q, --quiet', 'Only display token')
    .action((role: string, flags: Flags) => joinToken(context, role, flags));

  const leaveCommand = swarm.command('leave').description('Leave the swarm');
  leaveCommand
    .option('-f, --force', 'Force this node to leave the swarm, ignoring warnings')
    .action((flags: Flags) => leave(context, flags));

  const updateCommand = swarm.command('update').description('Update the swarm');
  addClusterOptions(updateCommand);
  addSwitchOptions(updateCommand);
  addIngressOptions(updateCommand);
  updateCommand
    .option(
      '--acme-key-id <id>',
      'Key ID for external account binding (EAB), from your certificate authority',
    )
    .option('--acme-key <file>', 'File with the EAB key from your certificate authority');
  updateCommand.action((flags: Flags) => update(context, flags));
  addCa(swarm, context);
  addUnlock(swarm, context);
  addSnapshot(swarm, context);
  addSwarmBackup(swarm, context);
  addSwarmCheck(swarm, context);
  addSwarmRestore(swarm, context);
}

const POLL_MS = 300;
/** How long an unavailable daemon is retried. This is enough for a restart. */
const MAX_OUTAGE_MS = 30_000;

const ROTATION_FLAGS = ['caCert', 'caKey', 'certExpiry'];

async function readRequest(flags: Flags): Promise<RotateRootRequest> {
  const certificatePath = textFlag(flags, 'caCert');
  const keyPath = textFlag(flags, 'caKey');
  const certificateExpiryMs = durationFlag(flags, 'certExpiry');
  const expiry = certificateExpiryMs === undefined ? {} : { certificateExpiryMs };
  if (certificatePath === undefined && keyPath === undefined) return expiry;
  if (certificatePath === undefined || keyPath === undefined) {
    throw new UsageError(
      `${certificatePath === undefined ? '--ca-cert' : '--ca-key'} is missing: a root CA needs a certificate and a key`,
      'specify both, or neither to generate a new root CA',
    );
  }
  return {
    ...expiry,
    certificatePem: await readNamedFile(certificatePath, 'root certificate'),
    keyPem: await readNamedFile(keyPath, 'root key'),
  };
}

/** Redraws on a terminal, or prints one line per change. */
function createPainter({ terminal }: Context, quiet: boolean): (status: RootRotationStatus) => void {
  const display = createLiveDisplay(terminal.writeOut, terminal.nowMs);
  let before: RootRotationStatus | undefined;
  return (status) => {
    if (quiet) return;
    if (terminal.interactive) display.show(() => drawRotation(status, terminal.columns()), true);
    else for (const line of rotationChanges(before, status)) terminal.writeOut(`${line}\n`);
    before = status;
  };
}

/** Resolves with true when the root was replaced, and with false when the user stops waiting. */
async function awaitRotation(context: Context, first: RootRotationStatus, quiet: boolean): Promise<boolean> {
  const { terminal } = context;
  const paint = createPainter(context, quiet);
  const abort = new AbortController();
  const stopListening = terminal.onInterrupt(() => abort.abort());
  let status = first;
  let answeredAtMs = terminal.nowMs();
  try {
    while (!abort.signal.aborted) {
      paint(status);
      if (!status.isRunning) return true;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      try {
        status = await context.control().getRootRotation({});
        answeredAtMs = terminal.nowMs();
      } catch (thrown) {
        const isTemporary =
          thrown instanceof SkepError && ['UNAVAILABLE', 'NOT_LEADER'].includes(thrown.code);
        if (!isTemporary || terminal.nowMs() - answeredAtMs > MAX_OUTAGE_MS) throw thrown;
      }
    }
  } finally {
    stopListening();
  }
  if (!quiet) {
    terminal.writeOut('Operation continuing in background.\nUse `skep swarm ca` to check progress.\n');
  }
  context.exitWith(INTERRUPTED_EXIT_CODE);
  return false;
}

async function showRoot(context: Context): Promise<void> {
  const { rootCertificatePem } = await context.control().getCluster({ withoutTokens: true });
  context.terminal.writeOut(`${rootCertificatePem.trimEnd()}\n`);
}

/** Prints the root certificate. The progress of a rotation goes to standard error. */
async function showCurrentRoot(context: Context): Promise<void> {
  await showRoot(context);
  const status = await context.control().getRootRotation({});
  if (!status.isRunning) return;
  const lines = ['This root certificate is being replaced.', ...rotationLines(status)];
  context.terminal.writeError(lines.map((line) => `${line}\n`).join(''));
}

async function ca(context: Context, flags: Flags): Promise<void> {
  if (booleanFlag(flags, 'rotate') !== true) {
    const unusedFlag = ROTATION_FLAGS.find((key) => flags[key] !== undefined);
    if (unusedFlag === undefined) return showCurrentRoot(context);
    throw new UsageError(
      `${flagName(unusedFlag)} can only be used with --rotate`,
      'add --rotate to replace the root CA',
    );
  }
  const status = await context.control().rotateRoot(await readRequest(flags));
  if (booleanFlag(flags, 'detach') === true) return;
  const quiet = booleanFlag(flags, 'quiet') === true;
  if ((await awaitRotation(context, status, quiet)) && !quiet) await showRoot(context);
}

function addCa(parent: SkepCommand, context: Context): void {
  const command = parent.command('ca').description('Display and rotate the root CA');
  command
    .option('--rotate', 'Rotate the swarm CA - if no certificate or key are provided, new ones are generated')
    .option('--ca-cert <file>', 'Path to the PEM-formatted root CA certificate to use for the new cluster')
    .option('--ca-key <file>', 'Path to the PEM-formatted root CA key to use for the new cluster')
    .option('--cert-expiry <duration>', 'Validity period for node certificates')
    .option('-d, --detach', 'Exit immediately instead of waiting for the root rotation to converge')
    .option('-q, --quiet', 'Suppress progress output')
    .action((flags: Flags) => ca(context, flags));
  addRefusedOption(
    command,
    'external-ca',
    '--external-ca is not supported by Skep: the managers sign all certificates',
    'to use your own CA, provide its root: --ca-cert FILE --ca-key FILE',
  );
}

/** The time limit of a backup or restore; the largest state takes minutes on a slow disk. */
const BACKUP_TIMEOUT_MS = 30 * 60_000;
/** The size of uploaded chunks: well below the size limit of RPC messages, and large enough for full throughput. */
const CHUNK_BYTES = 1024 * 1024;

/** Yields the data of a backup, then passes its size to `onSize`. Throws when the stream breaks. */
async function* backupParts(
  context: Context,
  signal: AbortSignal,
  onSize: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let total = 0;
  for await (const { data } of context.control().saveBackup({}, { signal, timeoutMs: BACKUP_TIMEOUT_MS })) {
    total += data.length;
    if (data.length > 0) yield data;
  }
  if (total === 0) throw new SkepError('DATA_LOSS', 'the managers sent an empty backup');
  onSize(total);
}

export async function saveSnapshot(
  context: Context,
  path: string,
  flags: Flags = {},
  signal = new AbortController().signal,
): Promise<void> {
  const { terminal } = context;
  if (path === '-') {
    for await (const part of backupParts(context, signal, () => undefined)) await terminal.writeBytes(part);
    return;
  }
  const overwrite = booleanFlag(flags, 'force') === true;
  // Fails before the managers create a backup that cannot be saved.
  if (!overwrite) await requireNewFile(path);
  let size = 0;
  const parts = backupParts(context, signal, (bytes) => {
    size = bytes;
  });
  await writeFileAtomically(path, parts, { overwrite });
  terminal.writeOut(
    `Saved the state of the swarm to ${path} (${formatByteSize(size)}).\n` +
      'This file gives control over the swarm: store it as safely as a private key.\n',
  );
}

async function save(context: Context, path: string, flags: Flags): Promise<void> {
  const { terminal } = context;
  if (path === '-' && terminal.outputIsTerminal) {
    throw new UsageError('refusing to write a backup to a terminal', 'specify a file or use a pipe');
  }
  const abort = new AbortController();
  const stopListening = terminal.onInterrupt(() => abort.abort());
  try {
    await saveSnapshot(context, path, flags, abort.signal);
  } catch (thrown) {
    if (!abort.signal.aborted) throw thrown;
    terminal.writeError('Error: interrupted; the backup was not saved\n');
    context.exitWith(INTERRUPTED_EXIT_CODE);
  } finally {
    stopListening();
  }
}

/** Throws before anything is sent when the backup is not readable. */
async function openBackup(context: Context, path: string): Promise<AsyncIterable<Uint8Array>> {
  const { terminal } = context;
  if (path === '-' && terminal.inputIsTerminal) {
    throw new UsageError('refusing to read a backup from a terminal', 'specify a file or use a pipe');
  }
  if (path === '-') return terminal.readInput();
  let file: FileHandle | undefined;
  try {
    file = await open(path);
    if ((await file.stat()).isDirectory()) throw new Error('it is a directory');
    return file.createReadStream({ highWaterMark: CHUNK_BYTES });
  } catch (cause) {
    await file?.close();
    throw new SkepError('NOT_FOUND', `cannot read ${path}`, { cause });
  }
}

async function* restoreMessages(
  header: NonNullable<SwarmRestoreRequest['header']>,
  data: AsyncIterable<Uint8Array>,
): AsyncGenerator<SwarmRestoreRequest> {
  yield { header, data: new Uint8Array() };
  for await (const part of data) yield { data: part };
}

async function restore(context: Context, path: string, flags: Flags): Promise<void> {
  const header = {
    advertiseAddress: textFlag(flags, 'advertiseAddr') ?? '',
    listenAddress: textFlag(flags, 'listenAddr') ?? '',
    dataPathAddress: textFlag(flags, 'dataPathAddr') ?? '',
  };
  const messages = restoreMessages(header, await openBackup(context, path));
  const answer = await context.local().swarmRestore(messages, { timeoutMs: BACKUP_TIMEOUT_MS });
  context.terminal.writeOut(
    `Swarm restored: current node (${answer.nodeId}) is now its only manager.\n\n${firstManagerText(answer)}`,
  );
  await warnAfterRestore(context);
}

function addSnapshot(parent: SkepCommand, context: Context): void {
  const snapshot = parent.command('snapshot').description('Manage backups of the swarm state');
  const saveCommand = snapshot.command('save').description('Save the state of the swarm to a file');
  saveCommand
    .argument('<file|->', 'file, or - for standard output')
    .option('-f, --force', 'Overwrite an existing file')
    .action((path: string, flags: Flags) => save(context, path, flags));

  const restoreCommand = snapshot
    .command('restore')
    .description('Restore a swarm from a backup, with this node as its only manager');
  restoreCommand
    .argument('<file|->', 'file, or - for standard input')
    .option('--advertise-addr <address[:port]>', 'Advertised address')
    .option('--listen-addr <address[:port]>', 'Listen address (default 0.0.0.0:2377)')
    .option('--data-path-addr <address>', 'Address to use for data path traffic')
    .action((path: string, flags: Flags) => restore(context, path, flags));
}

/** Returns the progress of a root rotation, and the reason for each node that delays it. */
function rotationLines(status: RootRotationStatus): readonly string[] {
  const { nodes, trusting, certified, awaited } = status;
  const total = `of ${counted(nodes, 'node')}`;
  return [
    `trusting the new root: ${trusting} ${total}`,
    `new certificates: ${certified} ${total}`,
    ...awaited.flatMap(({ name, reason }) => (reason === '' ? [] : [`waiting for ${name}: ${reason}`])),
  ];
}

/** Returns the lines for a terminal, truncated so that they do not wrap. */
function drawRotation(status: RootRotationStatus, columns: number): readonly string[] {
  return rotationLines(status).map((line) => ellipsis(line, Math.max(1, columns - 1)));
}

/** Returns the lines that changed since the previous status, for output that is not a terminal. */
function rotationChanges(
  before: RootRotationStatus | undefined,
  after: RootRotationStatus,
): readonly string[] {
  const known = new Set(before === undefined ? [] : rotationLines(before));
  return rotationLines(after).filter((line) => !known.has(line));
}
