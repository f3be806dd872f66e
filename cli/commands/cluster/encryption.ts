import { nextStage, unreachedPairs } from '../../../lib/cluster/encryption-progress.ts';
import { nodeName } from '../../../lib/cluster/nodes.ts';
import { failedPrecondition, SkepError } from '../../../lib/errors.ts';
import { encryptedPort } from '../../../lib/network/ports.ts';
import { pause, systemClock } from '../../../platform/system-clock.ts';
import type { Context } from '../../context.ts';
import { endEchoScript, readSilentEndpoints, udpEchoScript, udpTestScript } from './core/encryption.ts';
import type { Server } from './servers.ts';

/** WireGuard repeats a handshake every five seconds. */
const WAIT_TIMEOUT_MS = 60_000;
const POLL_MS = 500;

const PLAIN_TEXT = 'to send the traffic between the servers in plain text, add --encrypt=false';

function portsOf(dataPathPort: number): readonly number[] {
  return [encryptedPort(dataPathPort, 0), encryptedPort(dataPathPort, 1)];
}

function openPortsHelp(dataPathPort: number): string {
  return `allow UDP ports ${portsOf(dataPathPort).join(' and ')} between the servers, including in the firewall of your provider`;
}

/** A server with its address in the swarm. */
export interface PlacedServer extends Server {
  readonly address: string;
  readonly isReachable: boolean;
  readonly isMember: boolean;
}

/** Describes the UDP ports of new servers that packets of other servers do not reach. */
async function findBlockedPorts(
  servers: readonly PlacedServer[],
  dataPathPort: number,
): Promise<readonly string[]> {
  // On a node, WireGuard has these ports. In ufw, the daemon opens them when it has joined.
  const tested = servers.filter(
    ({ isMember, isReachable, facts }) => !isMember && isReachable && !facts.ufwIsActive,
  );
  if (tested.length === 0 || servers.length < 2) return [];
  const ports = portsOf(dataPathPort);
  const echoes = await Promise.all(tested.map((server) => server.run(udpEchoScript(ports))));
  const testFrom = async (source: PlacedServer) => {
    const targets = tested.filter((target) => target !== source);
    const endpoints = targets.flatMap(({ address }) => ports.map((port) => `${address}:${port}`));
    const silent = readSilentEndpoints(await source.run(udpTestScript(endpoints)));
    return silent.length === 0 ? [] : [`UDP packets from ${source.name} do not reach ${silent.join(', ')}`];
  };
  try {
    return (await Promise.all(servers.map(testFrom))).flat();
  } finally {
    await Promise.allSettled(tested.map((server, index) => server.run(endEchoScript(echoes[index] ?? ''))));
  }
}

/** Throws FAILED_PRECONDITION if a kernel or a firewall would keep the servers from encrypting. Changes nothing. */
export async function requireEncryptable(
  servers: readonly PlacedServer[],
  dataPathPort: number,
): Promise<void> {
  const lacking = servers.filter(({ facts }) => !facts.hasWireguard).map(({ name }) => name);
  const blocked = await findBlockedPorts(servers, dataPathPort);
  if (lacking.length + blocked.length === 0) return;
  const reasons = [
    ...(lacking.length === 0 ? [] : [`no WireGuard in the kernel of ${lacking.join(', ')}`]),
    ...blocked,
  ];
  const remedies = [
    ...(lacking.length === 0 ? [] : ['use a kernel in which modprobe wireguard works']),
    ...(blocked.length === 0 ? [] : [openPortsHelp(dataPathPort)]),
  ];
  throw failedPrecondition(
    `cannot encrypt the traffic between the servers, so nothing was changed: ${reasons.join('; ')}`,
    {
      help: [...remedies, PLAIN_TEXT].join('; '),
    },
  );
}

/** The server through which the swarm is controlled. */
interface Manager {
  readonly name: string;
  readonly node: Pick<Context, 'control'>;
}

/** Returns why the swarm has not arrived at its setting with all pairs of nodes connected; empty if it has. */
async function findProblem({ node }: Manager): Promise<string> {
  const cluster = await node.control().getCluster({ withoutTokens: true });
  const { nodes } = await node.control().listNodes({});
  const isOn = cluster.spec.encrypt === true;
  const pairs = isOn ? unreachedPairs(nodes).map((pair) => pair.map(nodeName).join(' and ')) : [];
  if (pairs.length > 0) return `there is no WireGuard handshake between ${pairs.join(', nor between ')}`;
  if (nextStage(cluster) !== undefined) return 'not all nodes have switched yet';
  const connected = nodes.filter(({ status }) => status.state === 'ready' || status.state === 'unknown');
  const late = connected.filter(({ description }) => isOn && description?.encryption?.stage !== 'required');
  return late.length === 0 ? '' : `${late.map(nodeName).join(', ')} did not report it yet`;
}

/** Waits until all nodes follow the setting of the swarm, and have their handshakes. Throws UNAVAILABLE otherwise. */
export async function awaitEncryption(manager: Manager): Promise<void> {
  const deadlineMs = Date.now() + WAIT_TIMEOUT_MS;
  // A node reports a missing handshake a moment after it learns of the other node, so one good answer is not enough.
  for (let goodAnswers = 0; goodAnswers < 3; await pause(systemClock, POLL_MS)) {
    const problem = await findProblem(manager);
    goodAnswers = problem === '' ? goodAnswers + 1 : 0;
    if (problem === '' || Date.now() < deadlineMs) continue;
    const { spec } = await manager.node.control().getCluster({ withoutTokens: true });
    const isOn = spec.encrypt === true;
    throw new SkepError(
      'UNAVAILABLE',
      `encryption ${isOn ? 'does not work yet' : 'is not off yet'}: ${problem}`,
      {
        help: isOn
          ? `${openPortsHelp(spec.dataPathPort)}, and run this command again; ${PLAIN_TEXT}`
          : 'skep info shows what the swarm waits for',
      },
    );
  }
}

/** Gives the swarm this setting unless it has it, and waits for its nodes. */
export async function setEncryption(
  terminal: Pick<Context['terminal'], 'writeOut'>,
  manager: Manager,
  encrypt: boolean,
): Promise<void> {
  const control = manager.node.control();
  const cluster = await control.getCluster({ withoutTokens: true });
  const { spec, version } = cluster;
  if ((spec.encrypt === true) !== encrypt) {
    const rotations = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
    const updated = await control.updateCluster({ version, spec: { ...spec, encrypt }, ...rotations });
    if ((updated.spec.encrypt === true) !== encrypt) {
      throw failedPrecondition(
        `${manager.name} runs an earlier version of Skep, which cannot encrypt all traffic`,
        {
          help: `upgrade the servers first; ${PLAIN_TEXT}`,
        },
      );
    }
    terminal.writeOut(
      `Switching ${encrypt ? 'on' : 'off'} the encryption of all traffic between the servers\n`,
    );
  } else if (!encrypt || nextStage(cluster) === undefined) return;
  await awaitEncryption(manager);
}
