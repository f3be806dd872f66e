import type { LocalContainerSpec } from '../../lib/domain/local-container.ts';
import { validateLocalContainer } from '../../lib/validation/local-container.ts';
import type { UpdateContainerRequest } from '../../proto/messages.ts';
import type { CgroupLimits } from '../containers/executor/executor.ts';
import { nodeOptions } from '../launch/request/node-options.ts';
import { requireExisting } from './container-actions.ts';
import { hasRunningProcess, type LocalContext, type LocalRecord, reportAction } from './local-context.ts';

function limitsOf({ container, limits, reservations }: LocalContainerSpec): CgroupLimits {
  return nodeOptions({ spec: { container, limits, reservations } });
}

function applyUpdate(spec: LocalContainerSpec, request: UpdateContainerRequest): LocalContainerSpec {
  const { controlGroup: _previous, ...container } = spec.container;
  const { limits, reservations, restart, controlGroup } = request;
  const settings = controlGroup === undefined ? {} : { controlGroup };
  return { ...spec, limits, reservations, restart, container: { ...container, ...settings } };
}

/** Updates the limits and the restart policy. On INVALID_ARGUMENT or FAILED_PRECONDITION, nothing has changed. */
export async function updateContainer(
  context: LocalContext,
  record: LocalRecord,
  request: UpdateContainerRequest,
): Promise<void> {
  requireExisting(record);
  const before = record.stored.spec;
  const spec = applyUpdate(before, request);
  validateLocalContainer(spec);
  if (hasRunningProcess(record)) {
    const change = { before: limitsOf(before), after: limitsOf(spec) };
    await context.executor.limit(record.stored.id, change);
  }
  // Apply the update to the latest spec, because the container may have been renamed during the await.
  record.stored = { ...record.stored, spec: applyUpdate(record.stored.spec, request) };
  await context.files.save(record.stored);
  reportAction(context, record, 'update');
}
