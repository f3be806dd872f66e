import type { Service } from '../../../lib/domain/objects.ts';
import { scheduleOf } from '../../../lib/schedules/schedule.ts';
import type { Context } from '../../context.ts';
import { filterRows, formatList, isTable } from '../../format/list.ts';
import {
  PROBLEM_COLUMN,
  RAW_SERVICE,
  scheduleColumns,
  serviceColumns,
  serviceFields,
  serviceFilters,
} from '../../format/service-list.ts';
import type { SkepCommand } from '../../usage.ts';
import { listedProblems } from '../listed-problems.ts';
import { addListCommand, type ListOptions } from '../options.ts';

/** Prints the matching services, sorted by name. */
export async function printServices(
  context: Context,
  options: ListOptions,
  isWanted: (service: Service) => boolean = () => true,
): Promise<void> {
  const [{ services, statuses }, problems] = await Promise.all([
    context.control().listServices({}),
    listedProblems(context, options).then((all) => Map.groupBy(all, ({ serviceId }) => serviceId)),
  ]);
  const byId = new Map(statuses.map((status) => [status.serviceId, status]));
  const rows = services
    .filter(isWanted)
    .map((service) => ({
      service,
      status: byId.get(service.id),
      problems: problems.get(service.id)?.map(({ kind }) => kind) ?? [],
    }))
    .sort((left, right) => (left.service.spec.name < right.service.spec.name ? -1 : 1));
  const matching = filterRows(rows, options.filter ?? [], serviceFilters);
  const nowMs = context.terminal.nowMs();
  const showsSchedules =
    !isTable(options) || matching.some(({ service }) => scheduleOf(service.spec) !== undefined);
  const columns = [
    ...(isTable(options) ? serviceColumns : serviceFields),
    ...(showsSchedules ? scheduleColumns(nowMs) : []),
    ...(!isTable(options) || matching.some((row) => row.problems.length > 0) ? [PROBLEM_COLUMN] : []),
  ];
  context.terminal.writeOut(formatList(columns, matching, options, ({ service }) => service.id, RAW_SERVICE));
}

export function addList(parent: SkepCommand, context: Context): void {
  addListCommand(parent, 'List services', (options) => printServices(context, options));
}
