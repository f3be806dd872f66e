import {
  type AwaitedNode,
  encryptionObstacles,
  hasWireGuard,
  type NodePair,
  nextStage,
  seenAddressOf,
  stageOfSwarm,
  unreachedPairs,
  usesEncryption,
} from '../../../lib/cluster/encryption-progress.ts';
import {
  ENCRYPT_COMMAND,
  encryptedPortsText,
  encryptionSummary,
  PLAIN_TRAFFIC,
} from '../../../lib/cluster/encryption-texts.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { Node } from '../../../lib/domain/objects.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { shortList } from '../../../lib/lists.ts';
import { hostOfPeer } from '../../../lib/network/ip-address.ts';
import { type EncryptionStage, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import type { ClusterResponse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, durationFlag, type Flags, flagName, switchFlag } from '../../flag-values.ts';
import { INTERRUPTED_EXIT_CODE, type SkepCommand, UsageError } from '../../usage.ts';

const POLL_MS = 300;
/** Enough for a lost node to count as down, and for a node to try each address of another one. */
const DEFAULT_TIMEOUT_MS = 60_000;
/** Nodes and handshakes that take less time are not worth a line. */
const NOTABLE_WAIT_MS = 5_000;

export function addSwitchOptions(command: SkepCommand): void {
  command
    .option('-d, --detach', 'With --encrypt: exit without waiting for the nodes')
    .option('--timeout <duration>', 'With --encrypt: how long to wait for each stage (default 1m)')
    .option('--force', 'With --encrypt=false: switch off although nodes seem to be behind a router');
}

/** A manager that the others reach at its seen address only has a separate network for its data. */
function isBehindRouter(node: Node): boolean {
  const seen = seenAddressOf(node);
  return seen !== undefined && seen !== hostOfPeer(node.manager?.address ?? '');
}

/** Throws before the update if its flags are wrong, or if it would cut off nodes. */
export async function checkSwitch(context: Context, cluster: ClusterResponse, flags: Flags): Promise<void> {
  const encrypt = switchFlag(flags, 'encrypt');
  const unused = ['detach', 'timeout', 'force'].find((key) => flags[key] !== undefined);
  if (encrypt === undefined && unused !== undefined)
    throw new UsageError(`${flagName(unused)} can only be used with --encrypt`, 'leave it out');
  durationFlag(flags, 'timeout');
  const isWorking = cluster.spec.encrypt === true && sendsEncrypted(stageOfSwarm(cluster));
  if (encrypt !== false || !isWorking || booleanFlag(flags, 'force') === true) return;
  const hidden = (await context.control().listNodes({})).nodes.filter(isBehindRouter);
  if (hidden.length === 0) return;
  const names = hidden.map(
    (node) => `${nodeName(node)} (${node.description?.dataPathAddress}, seen as ${seenAddressOf(node)})`,
  );
  throw failedPrecondition(
    `encryption stays on: without it, no traffic reaches a node behind a router, as these seem to be: ${shortList(names)}`,
    { help: 'remove them first; if all nodes can reach their first address, use --force' },
  );
}

interface Progress {
  readonly cluster: ClusterResponse;
  readonly nodes: readonly Node[];
}

const STAGE_TEXTS: Readonly<Record<EncryptionStage, string>> = {
  off: 'nodes send and accept only plain packets',
  accepted: 'nodes send plain packets, and keep encrypted connections ready',
  used: 'nodes send encrypted packets, and still accept plain ones',
  required: 'nodes send and accept only encrypted packets',
};

const REASONS: Readonly<Record<AwaitedNode['reason'], string>> = {
  disconnected: 'not connected to the managers',
  behind: 'not at this stage yet',
  'no-wireguard': 'no WireGuard in the kernel',
};

function pairsText(pairs: readonly NodePair[]): string {
  const named = (node: Node) => `${nodeName(node)} (${node.description?.dataPathAddress})`;
  return `no encrypted connection between ${shortList(pairs.map(([left, right]) => `${named(left)} and ${named(right)}`))}`;
}

function portsAdvice({ spec }: ClusterResponse): string {
  return `open ${encryptedPortsText(spec.dataPathPort)} between these nodes, of which one must be able to reach the other; skep system check tells more`;
}

function obstacleLines({ cluster, nodes }: Progress): readonly string[] {
  const { awaited, unreached } = encryptionObstacles(cluster, nodes);
  const lines = Object.entries(REASONS).flatMap(([reason, text]) => {
    const names = awaited.filter((each) => each.reason === reason).map(({ node }) => nodeName(node));
    return names.length === 0 ? [] : [`${shortList(names)}: ${text}`];
  });
  return unreached.length === 0 ? lines : [...lines, pairsText(unreached)];
}

function unfinishedError(progress: Progress): SkepError {
  const { cluster, nodes } = progress;
  const isLastStage = nextStage(cluster) === undefined;
  const state = isLastStage ? 'not confirmed by all nodes' : encryptionSummary(cluster);
  const isBlocked = encryptionObstacles(cluster, nodes).unreached.length > 0;
  const advice = isBlocked ? portsAdvice(cluster) : 'run skep system check on these nodes';
  return new SkepError(
    'DEADLINE_EXCEEDED',
    `encryption is ${[state, ...obstacleLines(progress)].join('; ')}`,
    {
      help: `${advice}; the switch continues by itself once that is repaired`,
    },
  );
}

async function readProgress(context: Context): Promise<Progress> {
  // The stage is read first, so that the reports are at least as new.
  const cluster = await context.control().getCluster({ withoutTokens: true });
  return { cluster, nodes: (await context.control().listNodes({})).nodes };
}

function isLeaderChange(thrown: unknown): boolean {
  return thrown instanceof SkepError && ['UNAVAILABLE', 'NOT_LEADER'].includes(thrown.code);
}

/** Prints each stage until all nodes have the last one. Returns undefined when `signal` ends the wait. */
async function followStages(
  context: Context,
  { encrypt, timeoutMs }: { readonly encrypt: boolean; readonly timeoutMs: number },
  signal: AbortSignal,
): Promise<Progress | undefined> {
  const { terminal } = context;
  let [shownStage, shownWait, sinceMs] = ['', '', terminal.nowMs()];
  for (; !signal.aborted; await new Promise((resolve) => setTimeout(resolve, POLL_MS))) {
    const progress = await readProgress(context).catch((thrown: unknown) => {
      if (!isLeaderChange(thrown) || terminal.nowMs() - sinceMs >= timeoutMs) throw thrown;
    });
    if (progress === undefined) continue;
    const { cluster } = progress;
    if ((cluster.spec.encrypt === true) !== encrypt)
      throw new SkepError(
        'CONFLICT',
        `another command has switched encryption ${encrypt ? 'off' : 'on'} again`,
      );
    const stage = stageOfSwarm(cluster);
    if (stage !== shownStage) {
      terminal.writeOut(`stage ${stage}: ${STAGE_TEXTS[stage]}\n`);
      [shownStage, sinceMs] = [stage, terminal.nowMs()];
    }
    const wait = obstacleLines(progress).join('; ');
    if (wait === '' && nextStage(cluster) === undefined) return progress;
    const waitedMs = terminal.nowMs() - sinceMs;
    if (waitedMs >= timeoutMs) throw unfinishedError(progress);
    if (waitedMs < NOTABLE_WAIT_MS || wait === shownWait || wait === '') continue;
    terminal.writeOut(`waiting: ${wait}\n`);
    shownWait = wait;
  }
  return undefined;
}

/** Returns the exceptions to "all traffic is encrypted and works". */
function remainingWarnings({ cluster, nodes }: Progress): readonly string[] {
  const namesOf = (test: (node: Node) => boolean) => shortList(nodes.filter(test).map(nodeName));
  const down = namesOf(({ status }) => status.state === 'down');
  const without = namesOf((node) => node.status.state === 'ready' && !hasWireGuard(node));
  const pairs = unreachedPairs(nodes);
  return [
    ...(down === '' ? [] : [`nodes that are down only encrypt once they are back: ${down}`]),
    ...(without === '' ? [] : [`nodes without WireGuard get no traffic and no tasks: ${without}`]),
    ...(pairs.length === 0 ? [] : [`${pairsText(pairs)}: ${portsAdvice(cluster)}`]),
  ];
}

/** Follows an update that has changed `before` to `after`, if it had the flag `--encrypt`. */
export async function followSwitch(
  context: Context,
  { before, after }: { readonly before: ClusterResponse; readonly after: ClusterResponse },
  flags: Flags,
): Promise<void> {
  const { terminal } = context;
  const encrypt = switchFlag(flags, 'encrypt');
  if (encrypt === undefined || (!encrypt && !usesEncryption(before))) return;
  const warn = (text: string) => terminal.writeError(`Warning: ${text}\n`);
  if (!encrypt) warn(`without encryption, ${PLAIN_TRAFFIC}`);
  const later = `Use \`${ENCRYPT_COMMAND}${encrypt ? '' : '=false'}\` to follow the switch.\n`;
  if (booleanFlag(flags, 'detach') === true) {
    terminal.writeOut(`Encryption is ${encryptionSummary(after)}. ${later}`);
    return;
  }
  const abort = new AbortController();
  const stopListening = terminal.onInterrupt(() => abort.abort());
  const timeoutMs = durationFlag(flags, 'timeout') ?? DEFAULT_TIMEOUT_MS;
  const end = await followStages(context, { encrypt, timeoutMs }, abort.signal).finally(stopListening);
  if (end === undefined) {
    terminal.writeOut(`Operation continuing in background.\n${later}`);
    context.exitWith(INTERRUPTED_EXIT_CODE);
    return;
  }
  terminal.writeOut(`Traffic between nodes is ${encrypt ? 'encrypted' : 'no longer encrypted'}.\n`);
  if (encrypt) for (const warning of remainingWarnings(end)) warn(warning);
}

/** Throws if the swarm was asked to encrypt, and a daemon of an earlier version has dropped the setting. */
export function requireStoredEncryption(flags: Flags, { spec }: ClusterResponse): void {
  if (switchFlag(flags, 'encrypt') !== true || spec.encrypt === true) return;
  throw failedPrecondition(
    'traffic between nodes is not encrypted: the managers run an earlier version of Skep, which ignored --encrypt',
    { help: `upgrade all nodes, then run ${ENCRYPT_COMMAND}` },
  );
}
