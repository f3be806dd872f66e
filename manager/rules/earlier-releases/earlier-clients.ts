import { nodeName } from '../../../lib/cluster/nodes.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition } from '../../../lib/errors.ts';
import { withRestrictionsOf } from '../../../lib/services/port-restrictions.ts';
import { FOURTH_FORMAT, SECOND_FORMAT, THIRD_FORMAT } from '../../../proto/log-format.ts';
import type {
  DeployStackRequest,
  MethodRule,
  PlanRequest,
  UpdateClusterRequest,
  UpdateNodeRequest,
  UpdateServiceRequest,
} from '../../../proto/messages.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { findNode, findService } from '../find.ts';
import { servicesOfStack } from '../stacks/stack-services.ts';
import {
  formatInUse,
  LATER_BACKUP_SETTINGS,
  LATER_CLUSTER_SETTINGS,
  LATER_NODE_SETTINGS,
  LATER_SERVICE_SETTINGS,
  type LaterSettings,
  withLaterSettings,
} from './later-settings.ts';

export interface Client {
  /** The newest format that the client knows; null for release f74e792, and for all that an earlier manager forwards. */
  readonly format: number | null;
  readonly isForwarded: boolean;
}

interface Completion {
  readonly view: StoreView;
  readonly client: Client;
  readonly warnings: string[];
}

interface Update<Spec> {
  readonly subject: string;
  readonly settings: LaterSettings;
  readonly stored: Spec;
  readonly requested: Spec;
  /** A format that the client knows, because other parts of its request need it. */
  readonly shownFormat?: number;
}

function completeSpec<Spec>({ client, warnings }: Completion, update: Update<Spec>): Spec {
  const { subject, settings, stored, requested, shownFormat = 0 } = update;
  const format = client.format ?? Math.max(shownFormat, formatInUse(settings, requested));
  const { spec, kept } = withLaterSettings(settings, format, stored, requested);
  if (kept.length === 0) return spec;
  const names = kept.join(', ');
  // Clients of all versions look alike behind an earlier manager, so the user may well have removed these settings.
  if (client.format === null && client.isForwarded) {
    throw failedPrecondition(
      `${subject} would lose ${names}, and this manager is too old to tell whether you meant that; nothing was changed`,
      { help: 'repeat the command on a manager that is already upgraded' },
    );
  }
  warnings.push(`${subject} keeps ${names}: only a newer skep can change or remove these settings`);
  return spec;
}

/** A port also keeps its restriction when it gets another number or target. */
function completeServiceSpec(completion: Completion, update: Update<ServiceSpec>): ServiceSpec {
  const spec = completeSpec(completion, update);
  const { format } = completion.client;
  const knowsAccess =
    format === null ? spec.endpoint?.ports.some(({ access }) => access) : format >= FOURTH_FORMAT;
  const kept = knowsAccess ? spec : withRestrictionsOf(update.stored, spec);
  if (kept !== spec)
    completion.warnings.push(`${update.subject} keeps its private ports: only a newer skep can open them`);
  return kept;
}

function completeService(completion: Completion, request: UpdateServiceRequest): UpdateServiceRequest {
  if (request.spec === undefined) return request;
  const { spec: stored } = findService(completion.view, request.reference);
  const spec = completeServiceSpec(completion, {
    subject: `service "${stored.name}"`,
    settings: LATER_SERVICE_SETTINGS,
    stored,
    requested: request.spec,
    shownFormat: request.writtenForm === undefined ? 0 : THIRD_FORMAT,
  });
  return { ...request, spec };
}

function completeNode(completion: Completion, request: UpdateNodeRequest): UpdateNodeRequest {
  const node = findNode(completion.view, request.reference);
  const { drainDeadlineMs: _, ...withoutDeadline } = node.spec;
  const spec = completeSpec(completion, {
    subject: `node "${nodeName(node)}"`,
    settings: LATER_NODE_SETTINGS,
    // The deadline ends with its drain.
    stored: request.spec?.availability === 'drain' ? node.spec : withoutDeadline,
    requested: request.spec,
  });
  return { ...request, spec };
}

function completeCluster(completion: Completion, request: UpdateClusterRequest): UpdateClusterRequest {
  if (request.spec === undefined) return request;
  const spec = completeSpec(completion, {
    subject: 'the swarm',
    settings: LATER_CLUSTER_SETTINGS,
    stored: requireCluster(completion.view).spec,
    requested: request.spec,
  });
  return { ...request, spec };
}

function completeStack(completion: Completion, request: DeployStackRequest): DeployStackRequest {
  const { view } = completion;
  const existing = servicesOfStack(view, request.name);
  const shownFormat = request.backups === undefined ? SECOND_FORMAT : THIRD_FORMAT;
  const services = request.services.map((service) => {
    const stored = existing.get(service.spec.name.toLowerCase())?.spec;
    if (stored === undefined) return service;
    const subject = `service "${stored.name}"`;
    const update = {
      subject,
      settings: LATER_SERVICE_SETTINGS,
      stored,
      requested: service.spec,
      shownFormat,
    };
    return { ...service, spec: completeServiceSpec(completion, update) };
  });
  const items = request.backups?.items.map((requested) => {
    const stored = [...view.backups.values()].find(({ spec }) => spec.volume === requested.volume)?.spec;
    // The settings of a command end with the command.
    if (stored === undefined || requested.before === '') return requested;
    const subject = `the backup of volume ${stored.volume}`;
    return completeSpec(completion, {
      subject,
      settings: LATER_BACKUP_SETTINGS,
      stored,
      requested,
      shownFormat,
    });
  });
  return { ...request, services, ...(items === undefined ? {} : { backups: { items } }) };
}

function completePlan(completion: Completion, request: PlanRequest): PlanRequest {
  const { updateService, updateNode } = request;
  return {
    ...request,
    ...(updateService === undefined ? {} : { updateService: completeService(completion, updateService) }),
    ...(updateNode === undefined ? {} : { updateNode: completeNode(completion, updateNode) }),
  };
}

/** The specifications that replace a stored one. Updates of secrets and configs only name what changes. */
const COMPLETIONS = new Map<MethodRule['spec'], (completion: Completion, request: never) => unknown>([
  ['service', completeService],
  ['node', completeNode],
  ['swarm', completeCluster],
  ['stack', completeStack],
  ['plan', completePlan],
]);

export function replacesSpec(kind: MethodRule['spec']): boolean {
  return COMPLETIONS.has(kind);
}

/**
 * Returns a request as a client of this version would have sent it: with the stored settings that the client does not
 * know. Throws NOT_FOUND, and FAILED_PRECONDITION if it is unclear whether the client removes a setting.
 */
export function completeRequest(
  view: StoreView,
  kind: MethodRule['spec'],
  request: unknown,
  client: Client,
): { readonly request: unknown; readonly warnings: readonly string[] } {
  const warnings: string[] = [];
  const completed = COMPLETIONS.get(kind)?.({ view, client, warnings }, request as never);
  return { request: completed ?? request, warnings };
}
