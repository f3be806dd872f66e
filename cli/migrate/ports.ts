import type { Move } from './core/record.ts';
import type { Session } from './session.ts';
import { run } from './shell.ts';
import { forEach, until } from './waiting.ts';

const LIST_RULES = 'iptables --wait --table nat --list-rules DOCKER-INGRESS || true';

/** Waits until Docker's routing mesh has let go of the ports on the servers that it shares with Skep. */
export async function awaitReleasedPorts(
  { dockerMachines, neighbours }: Session,
  { services }: Move,
): Promise<void> {
  const ports = services
    .flatMap(({ docker }) => docker.Endpoint?.Ports ?? [])
    .filter(({ PublishMode }) => PublishMode !== 'host');
  if (ports.length === 0) return;
  await forEach(
    [...dockerMachines].filter(([id]) => neighbours.has(id)),
    ([, { server }]) =>
      until(async () => {
        const rules = await run(server, "read Docker's rules", LIST_RULES);
        return ports
          .filter(({ Protocol, PublishedPort }) => rules.includes(`-m ${Protocol} --dport ${PublishedPort} `))
          .map(
            ({ Protocol, PublishedPort }) =>
              `Docker on ${server.name} still holds port ${PublishedPort}/${Protocol}`,
          );
      }),
  );
}
