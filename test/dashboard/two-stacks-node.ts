import assert from 'node:assert/strict';
import { dirname } from 'node:path';
import { runSkep } from '../cli/daemon-double.ts';
import { type LocalNode, NODE_ADDRESS, startLocalNode, until } from '../daemon/local-node.ts';

export const TEAM = 'https://localhost:8443';
export const PASSWORD = 'correct horse battery';

const stackFile = (name: string) => `services:
  web:
    image: box
    command: [sh, -c, 'echo $$KEY; exec sleep 1000']
    environment: [KEY=${name}-value]
    volumes: [data:/data]
    stop_grace_period: 0s
volumes: {data: }
`;

export function startTeamNode(): Promise<LocalNode> {
  return startLocalNode(['--dashboard', '127.0.0.1:8443']);
}

/** Runs a command line as root. */
export async function asRoot(
  { dockerSocket }: LocalNode,
  line: string,
  input = '',
  environment: Readonly<Record<string, string>> = {},
): Promise<string> {
  const host = `unix://${dirname(dockerSocket)}/skep.sock`;
  const { exitCode, stdout, stderr } = await runSkep(['--host', host, ...line.split(' ')], {
    input,
    environment,
  });
  assert.equal(exitCode, 0, `${line}: ${stderr}`);
  return stdout.trim();
}

export async function runningTask(node: LocalNode, service: string): Promise<string> {
  const filter = { serviceReferences: [service], nodeReferences: [], desiredRunning: true };
  let id = '';
  await until(`a task of ${service}`, async () => {
    const { tasks } = await node.control().listTasks(filter);
    id = tasks.find(({ status }) => status.state === 'RUNNING')?.id ?? '';
    return id !== '';
  });
  return id;
}

/** Deploys the stacks blog and shop, and adds linus, a deployer of shop. */
export async function deployTwoStacks(node: LocalNode): Promise<void> {
  await asRoot(node, `swarm init --advertise-addr ${NODE_ADDRESS}`);
  await asRoot(node, 'user add linus --role deployer --stack shop', PASSWORD);
  await asRoot(node, 'share add image box --stack shop');
  for (const name of ['blog', 'shop']) {
    await asRoot(node, `stack deploy -q --detach --resolve-image never -c - ${name}`, stackFile(name));
    for (const kind of ['secret', 'config'])
      await asRoot(
        node,
        `${kind} create --label com.docker.stack.namespace=${name} ${name}_key -`,
        `${name}-value`,
      );
  }
}
