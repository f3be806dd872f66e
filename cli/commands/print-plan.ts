import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Service } from '../../lib/domain/objects.ts';
import { startedCommands } from '../../lib/services/deploy-commands.ts';
import { shownDifferences } from '../../lib/services/shown-differences.ts';
import type { PlanRequest, PlanResponse, RollBackServiceRequest } from '../../proto/messages.ts';
import type { Context } from '../context.ts';
import type { Flags } from '../flag-values.ts';
import type { Plan } from '../format/plan.ts';
import type { SkepCommand } from '../usage.ts';
import { SERVICE_CALL } from './service/registry-flags.ts';

/** As in diff: 0 = no difference, 1 = differences, 2 = error. */
export const CHANGES_EXIT_CODE = 1;
export const TROUBLE_EXIT_CODE = 2;

export interface PlannedChange {
  readonly request: PlanRequest | { readonly rollBackService: RollBackServiceRequest };
  readonly before: unknown;
  readonly after: (answer: PlanResponse) => unknown;
  /** The current service; absent when the change creates a service or updates a node. */
  readonly service?: Service;
}

/** Adds `--format` and the exit codes of diff to a command that only shows a plan. */
export function planWith(command: SkepCommand): SkepCommand {
  command.option(
    '--format <template>',
    'Format output as json, or with a Go template such as {{json .tasks}}',
  );
  return command.failWith(() => TROUBLE_EXIT_CODE);
}

export async function printPlans(
  context: Context,
  changes: readonly PlannedChange[],
  flags: Flags,
): Promise<void> {
  // Loaded here, so that the other commands for nodes start without the table of settings.
  const { formatPlan, plannedTask } = await import('../format/plan.ts');
  const { nodes } = await context.control().listNodes({});
  const names = new Map(nodes.map((node) => [node.id, nodeName(node)]));
  for (const { request, before, after, service } of changes) {
    const answer = await ('rollBackService' in request
      ? context.control().planRollBack(request.rollBackService, SERVICE_CALL)
      : context.control().planChange(request, SERVICE_CALL));
    for (const warning of answer.warnings) context.terminal.writeError(`Warning: ${warning}\n`);
    if (answer.cutShort) {
      context.terminal.writeError('Warning: the change takes hours; the plan covers only its beginning\n');
    }
    const plan: Plan = {
      differences: shownDifferences(before, after(answer)),
      tasks: answer.moves.map((move) => plannedTask(move, (id) => names.get(id) ?? id)),
      commands: answer.service === undefined ? [] : startedCommands(answer.service, service),
    };
    const format = typeof flags.format === 'string' ? flags.format : undefined;
    context.terminal.writeOut(formatPlan(plan, format, 'updateNode' in request ? 'node' : 'service'));
    if (plan.differences.length + plan.tasks.length + plan.commands.length > 0)
      context.exitWith(CHANGES_EXIT_CODE);
  }
}
