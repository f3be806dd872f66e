import assert from 'node:assert/strict';
import type { Context } from '../../../cli/context.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { checkShutOut } from '../checks/success.ts';
import { runClient, skepService } from '../cluster/command-line.ts';
import { versionOf } from '../cluster/versions.ts';
import type { Feature, World } from '../cluster/world.ts';
import { serviceNamed, servicesOf } from '../cluster/world.ts';
import type { NodeMachine } from '../node/machine.ts';
import type { WebRequest } from '../node/proxy.ts';
import { visit } from '../node/proxy.ts';
import { ownerIn } from './stacks/deploys.ts';
import { ADMIN, drawService, HOME, WEB, WIKI, WIKI_HOME } from './stacks/stack-file.ts';
import { STACKS } from './stacks/stacks.ts';

const PROTECTED = [ADMIN, WIKI_HOME];
const REVOCATION_RATE = 0.2;
const OFFICE = '10.0.0.1';

/** Access has generations. Each has another password, and another guest address beside that of the office. */
function hashOf(generation: number): string {
  return `$5$salt$${String(generation).padStart(43, 'a')}`;
}

function guestOf(generation: number): string {
  return `10.1.${generation >> 8}.${generation & 255}`;
}

function protectedAddressOf({ ingress }: ServiceSpec): WebRequest | undefined {
  return PROTECTED.find(({ host, path }) =>
    ingress?.routes.some((route) => route.host === host && route.path === path),
  );
}

function withAccess(spec: ServiceSpec, generation: number): ServiceSpec {
  if (spec.ingress === undefined) return spec;
  const users = [{ name: 'ann', passwordHash: hashOf(generation) }];
  return {
    ...spec,
    ingress: { ...spec.ingress, users, allowed: [`${OFFICE}/32`, `${guestOf(generation)}/32`] },
  };
}

/** Returns the requests that a generation shuts out: those with an earlier password, and those of an earlier guest. */
function revokedBy(generation: number, address: WebRequest): readonly WebRequest[] {
  return Array.from({ length: generation }, (_, earlier) => [
    { ...address, client: OFFICE, passwordHash: hashOf(earlier) },
    { ...address, client: guestOf(earlier), passwordHash: hashOf(generation) },
  ]).flat();
}

/** Gives a path that was open to everybody to a new service, which has a password at once or gets it by an update. */
async function protectPath(world: World, name: string): Promise<boolean> {
  const address = { ...HOME, path: `/${name}` };
  const open = drawService(world, `blog_${name}`, address);
  const spec = withAccess(open, 0);
  const isUpdate = world.inputs.chance.happens(0.3);
  const run = async ({ control, terminal }: Context): Promise<void> => {
    if (isUpdate) await control().createService({ spec: open });
    const { warnings } = isUpdate
      ? await control().updateService({ reference: spec.name, version: 0, spec, rollback: false })
      : await control().createService({ spec });
    terminal.writeError(warnings.join('\n'));
  };
  const result = await runClient(
    world,
    `service create --detach --domain-auth ${spec.name}`,
    run,
    ownerIn(world).caller,
  );
  if (!result.isSuccess) return false;
  for (const { id } of servicesOf(world)) checkShutOut(world, result, id, address);
  return true;
}

/** A path and a domain of the stack have a password and an allow list, which their owner replaces and never removes. */
export const PROTECTION: Feature = {
  name: 'protection',
  needs: [STACKS],
  join(world) {
    const { chance } = world.inputs;
    const owner = ownerIn(world);
    const counts = {
      revocations: 0,
      'newly protected paths': 0,
      'admitted visitors': 0,
      'visits of a closed path': 0,
    };
    /** The newest generation that a node has admitted to a service. */
    const admitted = new Map<string, number>();
    let generation = 0;
    let pathCount = 0;
    owner.additions.push((spec) => {
      if (spec.name === WEB && chance.happens(REVOCATION_RATE)) generation++;
      return protectedAddressOf(spec) === undefined ? spec : withAccess(spec, generation);
    });

    const revoke = async (): Promise<void> => {
      const site = serviceNamed(world, WIKI);
      if (site === undefined) return;
      generation++;
      const result = await runClient(
        world,
        `service update --detach --domain-auth ${WIKI}`,
        async ({ control, terminal }) => {
          const { id, version, spec } = await control().getService({ reference: site.id });
          world.versions.orders.call(versionOf(spec.task));
          const { warnings } = await control().updateService({
            reference: id,
            version,
            spec: withAccess(spec, generation),
            rollback: false,
          });
          terminal.writeError(warnings.join('\n'));
        },
        owner.caller,
      );
      if (!result.isSuccess) return;
      counts.revocations++;
      for (const request of revokedBy(generation, WIKI_HOME).slice(-2))
        checkShutOut(world, result, site.id, request);
    };
    const protect = async (): Promise<void> => {
      if (await protectPath(world, `private${++pathCount}`)) counts['newly protected paths']++;
    };
    const check = (machine: NodeMachine, address: WebRequest): void => {
      const answer = visit(machine, address);
      if (answer === undefined) return;
      const place = `${address.host}${address.path} on ${machine.name}`;
      assert.ok(!answer.isAdmitted, `protection: ${place} is open`);
      if (answer.serviceId === serviceNamed(world, WEB)?.id) counts['visits of a closed path']++;
      const key = `${machine.name} ${answer.serviceId}`;
      if (
        visit(machine, { ...address, client: guestOf(generation), passwordHash: hashOf(generation) })
          ?.isAdmitted
      ) {
        admitted.set(key, generation);
        counts['admitted visitors']++;
      }
      const revoked = revokedBy(admitted.get(key) ?? 0, address).find(
        (request) => visit(machine, request)?.isAdmitted,
      );
      assert.ok(revoked === undefined, `protection: ${place} admits ${JSON.stringify(revoked)} again`);
    };
    owner.commands.push(
      [3, revoke],
      [2, protect],
      [2, () => skepService(world, ['rollback', '--detach', WIKI], owner.caller)],
    );
    return {
      concerns: ({ ingress }) => (ingress?.users?.length ?? 0) > 0,
      onRoutes(machine) {
        for (const address of PROTECTED) check(machine, address);
      },
      counts: () => counts,
    };
  },
};
