// What a node that has just entered a swarm tells about the protection of its traffic. The node is in the swarm either
// way, so these are warnings.
import { usesEncryption } from '../../../lib/cluster/encryption-progress.ts';
import { ENCRYPT_COMMAND, plainTrafficWarning } from '../../../lib/cluster/encryption-texts.ts';
import { shortList } from '../../../lib/lists.ts';
import { hostOfPeer } from '../../../lib/network/ip-address.ts';
import type { EncryptionStatus, NodeInfo } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';

const POLL_MS = 200;
/** WireGuard repeats a handshake every 5 s, and the first one may arrive before the other node knows the key. */
const HANDSHAKES_TIMEOUT_MS = 12_000;

function readInfo(context: Context): Promise<NodeInfo | undefined> {
  return context
    .local()
    .info({})
    .catch(() => undefined);
}

/** Returns the addresses on the path of the overlay. The managers' addresses say nothing about a separate data path. */
function overlayAddresses({ advertiseAddress, dataPathAddress, managers }: NodeInfo): readonly string[] {
  const advertised = hostOfPeer(advertiseAddress);
  if (dataPathAddress !== undefined && dataPathAddress !== advertised) return [dataPathAddress];
  return [advertised, ...managers.map(({ address }) => hostOfPeer(address))];
}

export async function warnOfPlainTraffic(context: Context): Promise<void> {
  const info = await readInfo(context);
  const warning = info && plainTrafficWarning(overlayAddresses(info));
  if (warning === undefined) return;
  context.terminal.writeError(
    `Warning: ${warning}. To encrypt them, run '${ENCRYPT_COMMAND}' on a manager.\n`,
  );
}

/** Waits until the node's encryption passes `isDone`, and returns its last state. */
async function awaitStatus(
  context: Context,
  isDone: (status: EncryptionStatus) => boolean,
): Promise<EncryptionStatus | undefined> {
  const untilMs = context.terminal.nowMs() + HANDSHAKES_TIMEOUT_MS;
  for (;;) {
    const status = (await readInfo(context))?.encryption;
    if ((status !== undefined && isDone(status)) || context.terminal.nowMs() >= untilMs) return status;
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
  }
}

export function handshakeWarnings(status: EncryptionStatus | undefined): readonly string[] {
  if (status === undefined)
    return ['this node has not set up its encryption yet; check it with skep system check'];
  const unreached = status.peers.filter(({ reached }) => !reached);
  const keyless = unreached.filter(({ hasKey }) => !hasKey).map(({ hostname }) => hostname);
  const silent = unreached.filter(({ hasKey }) => hasKey);
  const names = shortList(silent.map(({ hostname, endpoint }) => `${hostname} (${hostOfPeer(endpoint)})`));
  const ports = [...new Set(silent.flatMap(({ silentPorts }) => silentPorts))].sort().join(',');
  const blocked =
    ports === '' ? 'a firewall of a node drops packets from WireGuard' : `a firewall blocks ${ports}/udp`;
  return [
    ...(keyless.length === 0
      ? []
      : [`this node cannot reach nodes without WireGuard: ${shortList(keyless)}`]),
    ...(silent.length === 0
      ? []
      : [
          `this node has no encrypted connection to ${names}: the other node is down, ${blocked}, or both nodes are behind routers; skep system check tells more`,
        ]),
  ];
}

export async function awaitHandshakes(context: Context): Promise<void> {
  const status = await awaitStatus(context, ({ peers }) =>
    peers.every(({ reached, hasKey }) => reached || !hasKey),
  );
  for (const warning of handshakeWarnings(status)) context.terminal.writeError(`Warning: ${warning}.\n`);
}

/** A restored swarm keeps its setting, also on a machine that cannot follow it. */
export async function warnAfterRestore(context: Context): Promise<void> {
  const cluster = await context
    .control()
    .getCluster({ withoutTokens: true })
    .catch(() => undefined);
  if (cluster === undefined) return;
  if (!usesEncryption(cluster)) return warnOfPlainTraffic(context);
  if ((await awaitStatus(context, () => true))?.hasWireguard !== false) return;
  context.terminal.writeError(
    'Warning: this swarm encrypts the traffic between its nodes, and the kernel of this node has no WireGuard, so it ' +
      `gets no tasks. Run 'modprobe wireguard', or '${ENCRYPT_COMMAND}=false'.\n`,
  );
}
