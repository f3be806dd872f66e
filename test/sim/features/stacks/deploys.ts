import { awaitStack, deadlineOf } from '../../../../cli/commands/stack/wait.ts';
import type { Context } from '../../../../cli/context.ts';
import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { isCommandJob } from '../../../../lib/services/deploy-commands.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { Caller, DeployStackRequest } from '../../../../proto/messages.ts';
import { ADMINISTRATOR } from '../../../samples/call.ts';
import { expectRunning } from '../../checks/success.ts';
import type { CommandResult } from '../../cluster/command-line.ts';
import { runClient } from '../../cluster/command-line.ts';
import { versionOf } from '../../cluster/versions.ts';
import type { Command, World } from '../../cluster/world.ts';
import { isOfBlog } from './stack-file.ts';

const WAIT_TIMEOUT_MS = 20_000;
const PRUNE_RATE = 0.8;

/** A way to deploy a stack file. */
export type Way = readonly [weight: number, deploy: (request: DeployStackRequest) => Promise<CommandResult>];

/** How the owner of the stack works. Other features add to it. */
export interface Owner {
  caller: Caller;
  readonly commands: Command[];
  readonly ways: Way[];
  /** Each changes the services of the file just before a deploy. */
  readonly additions: ((spec: ServiceSpec) => ServiceSpec)[];
}

const OWNERS = new WeakMap<World, Owner>();

export function ownerIn(world: World): Owner {
  const owner = OWNERS.get(world) ?? { caller: ADMINISTRATOR, commands: [], ways: [], additions: [] };
  OWNERS.set(world, owner);
  return owner;
}

/** Does what `skep stack deploy` does after it has read the file. */
export async function deployAndWait(
  context: Context,
  request: DeployStackRequest,
  onStored?: (deployId: string | undefined) => void,
): Promise<void> {
  const { parts, warnings, deployId } = await context.control().deployStack(request);
  onStored?.(deployId);
  for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
  await awaitStack(context, request.name, parts, {
    checkTime: deadlineOf(context, WAIT_TIMEOUT_MS),
    isQuiet: false,
    deployId,
  });
}

/** Runs a command of the owner that waits for the services of a request, and checks its verdict. */
export function runDeploy(
  world: World,
  text: string,
  { services }: DeployStackRequest,
  run: (context: Context) => Promise<void>,
): Promise<CommandResult> {
  const versions = new Map(services.map(({ spec }) => [spec.name, versionOf(spec.task)]));
  return expectRunning(world, versions, () =>
    runClient(world, `${text} ${[...versions].join(' ')}`, run, ownerIn(world).caller),
  );
}

export function deployWithSkep(world: World, request: DeployStackRequest): Promise<CommandResult> {
  const prune = world.inputs.chance.happens(PRUNE_RATE);
  return runDeploy(world, `stack deploy --prune=${prune}`, request, (context) =>
    deployAndWait(context, { ...request, prune }),
  );
}

/** Docker's client prunes first, and then sends each network, config and service in a call of its own. It does not wait. */
export function deployWithDocker(
  world: World,
  { services, networks, files }: DeployStackRequest,
): Promise<CommandResult> {
  const { chance, clock } = world.inputs;
  const prune = chance.happens(PRUNE_RATE);
  const run = async (context: Context): Promise<void> => {
    const control = context.control();
    const existing = (await control.listServices({})).services.filter(
      (one) => isOfBlog(one.spec) && !isCommandJob(one),
    );
    for (const { id, spec } of existing) {
      if (prune && services.every((wanted) => wanted.spec.name !== spec.name))
        await control.removeService({ reference: id });
    }
    const known = (await control.listNetworks({})).networks.map(({ spec }) => spec.name);
    for (const spec of networks) if (!known.includes(spec.name)) await control.createNetwork({ spec });
    for (const { kind, spec, data } of files)
      await control.updateFile({
        kind,
        reference: spec.name,
        data,
        addLabels: {},
        removeLabels: [],
        isHeld: true,
      });
    const current = (await control.listServices({})).services;
    for (const { spec } of chance.happens(0.5) ? services : services.toReversed()) {
      await pause(clock, chance.below(200));
      const found = current.find((service) => service.spec.name === spec.name);
      if (found === undefined) await control.createService({ spec });
      else
        await control.updateService({
          reference: found.id,
          version: 0,
          spec,
          rollback: false,
          takesHeldFiles: true,
        });
    }
  };
  return runClient(world, `docker stack deploy --prune=${prune}`, run, ownerIn(world).caller);
}
