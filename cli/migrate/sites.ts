// Checks the web sites of a group before Docker stops it, and again when it runs in Skep.

import { failedPrecondition } from '../../lib/errors.ts';
import { webPortsOf } from '../../lib/ingress/ingress.ts';
import { isNameFor } from '../../lib/ingress/site-certificates.ts';
import type { Facts } from './core/facts.ts';
import type { Group } from './core/plan.ts';
import { type Move, type Sites, titleOf } from './core/record.ts';
import { planSites, type SkepWeb, unservedSites } from './core/sites.ts';
import type { Session } from './session.ts';
import { run } from './shell.ts';
import { forEach, until, withProgress } from './waiting.ts';

const LIST_LISTENERS = "ss -Hltnp '( sport = :80 or sport = :443 )' || true";

async function readWeb({ context }: Session): Promise<SkepWeb> {
  const control = context.control();
  const [{ services }, { nodes }, { networks }, { certificates }, { spec, labelOwner }] = await Promise.all([
    control.listServices({}),
    control.listNodes({}),
    control.listNetworks({}),
    control.listCertificates({}),
    control.getCluster({ withoutTokens: true }),
  ]);
  const trusted = certificates.flatMap(({ names, signedByCluster }) => (signedByCluster ? [] : names));
  const isTrusted = (host: string) =>
    spec.acme !== undefined || trusted.some((name) => isNameFor(name, host));
  return { services, nodes, networks, labelOwner, isTrusted, settings: spec.ingress, unreachable: new Set() };
}

async function otherListeners({ skepServers }: Session, { nodeIds }: Sites): Promise<readonly string[]> {
  const found = new Set<string>();
  await forEach(
    nodeIds.flatMap((id) => skepServers.get(id) ?? []),
    async (server) => {
      const listed = await run(server, 'list the open ports', LIST_LISTENERS);
      for (const [, port, program] of listed.matchAll(/:(\d+) .*?\(\("([^"]+)"/g))
        if (program !== 'haproxy')
          found.add(`${program} has port ${port} on ${server.name}, which Skep needs`);
    },
  );
  return [...found];
}

/** Returns the sites that Skep's ingress takes over. Throws if a site would go down. */
export async function requireKeptSites(
  session: Session,
  facts: Facts,
  group: Group,
): Promise<Pick<Move, 'sites'>> {
  const { sites, losses } = planSites(facts, group, await readWeb(session));
  const freesPorts = group.services.some(({ request }) => request && webPortsOf(request.spec).length > 0);
  const reasons = sites && losses.length === 0 && !freesPorts ? await otherListeners(session, sites) : losses;
  if (reasons.length === 0) return sites ? { sites } : {};
  throw failedPrecondition(
    `a switch of ${titleOf(group)} would take sites down: ${reasons.join('. Also ')}`,
    {
      help: 'change that, or move Traefik with all its sites and replace it later (--from forgets --without); give a service that needs no site the label traefik.enable=false',
    },
  );
}

export async function awaitSites(session: Session, { sites }: Move, timeoutMs: number): Promise<void> {
  if (sites === undefined) return;
  const check = async () => [
    ...(await otherListeners(session, sites)),
    ...unservedSites(await readWeb(session), sites),
  ];
  await until(withProgress(session.say, check), timeoutMs);
}
