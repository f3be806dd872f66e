import { scheduleSentence } from '../../../lib/schedules/run-text.ts';
import type { CreateServiceRequest, ServiceResponse } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags } from '../../flag-values.ts';
import type { SkepCommand } from '../../usage.ts';
import { warnAboutHiddenVolumes } from '../hidden-volumes.ts';
import { readInputs } from '../read-inputs.ts';
import { awaitConvergence } from './convergence.ts';
import { addCreateOptions, specOfCreate } from './core/service-flags.ts';
import { reportDefaultPorts } from './default-ports.ts';
import { requireKnownDomains, requireKnownPorts } from './earlier-nodes.ts';
import { registryOptions, SERVICE_CALL, withRegistryNotice } from './registry-flags.ts';

/** Returns the specification of a `service create` command, after reading its inputs. Throws UsageError. */
export async function prepareCreate(
  context: Context,
  image: string,
  args: readonly string[],
  flags: Flags,
): Promise<CreateServiceRequest> {
  const spec = specOfCreate(image, args, flags, await readInputs(context, flags));
  await requireKnownDomains(context, [spec]);
  await requireKnownPorts(context, [spec]);
  return { spec, ...(await registryOptions(context, flags, spec)) };
}

/** Creates a service, and waits until it runs. */
export async function createService(
  context: Context,
  image: string,
  args: readonly string[],
  flags: Flags,
): Promise<ServiceResponse> {
  const request = await prepareCreate(context, image, args, flags);
  const answer = context.control().createService(request, SERVICE_CALL);
  const stored = await withRegistryNotice(context, request, answer);
  const { service, warnings, revision, deployId } = stored;
  for (const warning of warnings) context.terminal.writeError(`Warning: ${warning}\n`);
  context.terminal.writeOut(`${service.id}\n`);
  const isQuiet = booleanFlag(flags, 'quiet') === true;
  if (booleanFlag(flags, 'detach') === true) return stored;
  const schedule = scheduleSentence(service, context.terminal.nowMs());
  if (schedule !== undefined) {
    if (!isQuiet) context.terminal.writeOut(`${schedule}\n`);
    return stored;
  }
  await awaitConvergence(context, {
    serviceId: service.id,
    serviceName: service.spec.name,
    operation: 'create',
    quiet: isQuiet,
    deployId,
    ...(revision === undefined ? {} : { revision }),
  });
  await warnAboutHiddenVolumes(context, [service], warnings);
  await reportDefaultPorts(context, [service.spec], warnings);
  return stored;
}

const EXAMPLES = `
Examples:
  skep service create --name web --replicas 3 --publish 8080:80 nginx
  skep service create --name shop --domain shop.example.com:8080 shop:1
  skep service create --name api --env LOG=debug --secret db-password --network backend api:1.4
  skep service create --name backup --schedule "0 3 * * *" --time-zone Europe/Berlin backup:1
  skep service create --name db --mount source=data,target=/data --constraint node.hostname==h1 postgres
  skep service create --name agent --mode global --mount type=bind,source=/proc,target=/host/proc,readonly agent:2
`;

export function addCreate(parent: SkepCommand, context: Context): void {
  const command = parent.command('create').description('Create a service');
  command.argument('<image>', 'image of the service').argument('[command...]', 'arguments of the container');
  addCreateOptions(command);
  command.addHelpText('after', EXAMPLES);
  command.endFlagsAtOperand();
  command.action(async (image: string, args: string[], flags: Flags) => {
    await createService(context, image, args, flags);
  });
}
