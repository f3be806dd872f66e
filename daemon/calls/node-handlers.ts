import type { Builder } from '../../agent/builder/builder.ts';
import type { Engine } from '../../agent/engine.ts';
import { containerHandlers } from '../../agent/handlers/container-handlers.ts';
import { detailsHandlers } from '../../agent/handlers/details-handlers.ts';
import { holdingsHandlers } from '../../agent/handlers/holdings-handlers.ts';
import { imageHandlers } from '../../agent/handlers/image-handlers.ts';
import { networkHandlers, refuseLocalNetworkNames } from '../../agent/handlers/network-handlers.ts';
import { followNode } from '../../agent/handlers/node-events.ts';
import { volumeHandlers } from '../../agent/handlers/volume-handlers.ts';
import type { ServiceTasks } from '../../agent/image-use.ts';
import type { NodeNetworks } from '../../agent/node-networks.ts';
import type { LocalContainers } from '../../agent/standalone/local-containers.ts';
import type { Dashboard } from '../../dashboard/server/dashboard.ts';
import type { Clock } from '../../lib/seams.ts';
import { controlOnNode } from '../../manager/calls/control-routes.ts';
import { type Limits, limitCallers } from '../../manager/calls/limit-callers.ts';
import {
  CONTAINER_LIMITS,
  DETAILS_LIMITS,
  HOLDINGS_LIMITS,
  NETWORK_LIMITS,
} from '../../manager/calls/node-limits.ts';
import { createImageResolver, RESOLVE_TIMEOUT_MS } from '../../manager/operations/images/registry-answers.ts';
import { guard, recorded } from '../../proto/gate.ts';
import type { Handlers, MethodTable } from '../../proto/method.ts';
import type { GuardedNode } from '../../proto/node-services.ts';
import {
  auditMethods,
  containerMethods,
  controlMethods,
  detailsMethods,
  holdingsMethods,
  imageMethods,
  localMethods,
  nodeNetworksMethods,
} from '../../proto/services.ts';
import type { NodeAudit } from '../audit/node-audit.ts';
import type { CalledNodeHandlers } from '../cluster/agent-role.ts';
import type { Membership } from '../cluster/membership.ts';
import { readDaemonLog } from '../engine/daemon-log.ts';
import { registrySettings } from '../options/image-options.ts';
import type { DaemonOptions } from '../options/options.ts';
import { type AskNodeDependencies, type Holdings, routeHoldings } from './ask-node.ts';
import { checkPaths } from './check-peers.ts';
import { remoteContainersOf, routeContainers } from './container-router.ts';
import { createImageLimits } from './image-limits.ts';
import { localHandlers } from './local-handlers.ts';
import { auditHandlers } from './read-audit.ts';
import { type ReadHistoryOptions, readHistory } from './read-history.ts';
import {
  createImageReporting,
  type ImageReporting,
  reportImagesAfter,
  requireReported,
} from './report-images.ts';
import { askManagers, findStandIn, withoutStandIns } from './unverified-names.ts';

export interface NodeHandlersOptions {
  readonly options: DaemonOptions;
  readonly engine: Engine;
  readonly membership: Membership;
  readonly networks: NodeNetworks;
  readonly containers: LocalContainers;
  readonly builder: Builder;
  readonly serviceTasks: ServiceTasks;
  readonly audit: NodeAudit;
  readonly dashboard: Pick<Dashboard, 'link'>;
  /** Stops all containers. The daemon exits after it has sent the response. */
  readonly stop: () => Promise<void>;
  readonly clock: Clock;
}

export interface NodeHandlers {
  readonly guarded: GuardedNode;
  /** The handlers for this node alone, which never forward a call. The agent guards them for its tunnels. */
  readonly called: CalledNodeHandlers;
  close(): void;
}

/** The methods that can change the names of images. */
const NAMING_OF_IMAGES = ['build', 'pull', 'push', 'tag', 'prune'] as const;
const NAMING_OF_LOCAL = ['importImage', 'loadImages', 'removeImage'] as const;

function holdingsOfSwarm(
  parts: AskNodeDependencies & Pick<ReadHistoryOptions, 'control'>,
  clock: Clock,
): Holdings {
  const options = { ...parts, local: parts.local.serviceHistory, clock };
  return { ...routeHoldings(parts), serviceHistory: (request, call) => readHistory(options, request, call) };
}

function imageReportingOf({ engine, membership, clock }: NodeHandlersOptions) {
  const report = async () => {
    const agent = membership.active()?.agent;
    // No swarm deploys the images of such a node.
    if (agent === undefined || membership.rejection() !== '') return true;
    return agent.receipts.confirm(agent.session);
  };
  const dependencies = { images: () => engine.images.list(), report, clock };
  const described = async (wanted: readonly string[]) => {
    const member = membership.active();
    if (!member?.manager) return;
    await member.agent.session.described();
    const node = member.manager?.replica.store.view().nodes.get(member.state.nodeId);
    await requireReported(dependencies, node?.description?.images ?? [], wanted);
  };
  const mayBeDeployed = (name: string) =>
    membership.active()?.agent.standbyImages.mayBeDeployed(name) === true;
  return { reporting: createImageReporting({ ...dependencies, mayBeDeployed }), described };
}

/** Returns the parts that take images by their names, and give names. */
function imageUsersOf(parts: NodeHandlersOptions, reporting: ImageReporting) {
  const { engine, membership, containers, clock } = parts;
  const names = {
    images: () => engine.images.list(),
    stacksOf: askManagers(membership),
    resolve: createImageResolver(engine.registry, clock),
  };
  const builder = withoutStandIns(parts.builder, names);
  const all = containerHandlers(engine, containers.context);
  const create: typeof all.create = async (request, call) => {
    const container = request.spec?.container;
    const standIn = await findStandIn(names, container?.imageId ?? container?.image ?? '', call.signal);
    if (standIn !== undefined) throw standIn.refusal;
    const created = await all.create(request, call);
    const volumes = (container?.mounts ?? []).flatMap(
      (mount) => (mount.kind === 'volume' && mount.source) || [],
    );
    const elsewhere = (await membership.active()?.agent.volumeClaims.elsewhereWarnings(volumes)) ?? [];
    return { ...created, warnings: [...created.warnings, ...elsewhere] };
  };
  const checked: typeof all = { ...all, create };
  return {
    builder,
    localContainers: reportImagesAfter(reporting, containerMethods, checked, ['commit']),
    images: reportImagesAfter(
      reporting,
      imageMethods,
      imageHandlers({ ...parts, builder }),
      NAMING_OF_IMAGES,
    ),
  };
}

/** Connects all handlers of the node, and puts them behind the gate. */
export function createNodeHandlers(parts: NodeHandlersOptions): NodeHandlers {
  const { options, engine, membership, networks, containers, clock } = parts;
  const { context } = containers;
  const { reporting, described } = imageReportingOf(parts);
  const control = refuseLocalNetworkNames(controlOnNode(membership.requireManager, described), networks);
  const events = followNode({
    engine,
    membership,
    networks,
    containers: context,
    swarmEvents: (request, call) =>
      membership.active()?.manager ? control.events(request, call) : undefined,
    nowMs: clock.nowMs,
  });
  const { builder, localContainers, images } = imageUsersOf(parts, reporting);
  const nodeNetworks = networkHandlers({ engine, networks, containers: context });
  const localHoldings = holdingsHandlers({
    containers: localContainers,
    volumes: volumeHandlers(engine, membership),
    networks: nodeNetworks,
    images,
    readLog: (request) => readDaemonLog(options.runRoot, request, clock.nowMs()),
    checkPaths: () => checkPaths(engine, membership),
    history: () => membership.active()?.agent.history,
    dataRoot: options.dataRoot,
    layerFolders: [context.taskLayersFolder, context.folder],
    nowMs: clock.nowMs,
  });
  const details = detailsHandlers({
    ...parts,
    control,
    registries: registrySettings(options),
    registryTimeoutMs: RESOLVE_TIMEOUT_MS,
  });
  const remoteContainers = () => remoteContainersOf(membership);
  const { audit } = parts;
  const limiting = { replica: () => membership.active()?.manager?.replica, clock };
  const gate = <Table extends MethodTable>(table: Table, handlers: Handlers<Table>, limits?: Limits<Table>) =>
    recorded(table, guard(table, limitCallers(limiting, table, handlers, limits)), audit.recorders.users);
  const imageLimits = createImageLimits({ builder, images: engine.images, control, reporting });
  const local = reportImagesAfter(
    reporting,
    localMethods,
    localHandlers({ ...parts, events }),
    NAMING_OF_LOCAL,
  );
  const isInSwarm = () => membership.active() !== null || membership.isLocked();
  const readers = { local: audit.read, remoteContainers, isInSwarm, hostname: options.hostname, clock };
  return {
    guarded: {
      control: gate(controlMethods, control),
      local: gate(localMethods, local, imageLimits.local),
      containers: gate(
        containerMethods,
        routeContainers(localContainers, remoteContainers),
        CONTAINER_LIMITS,
      ),
      images: gate(imageMethods, images, imageLimits.images),
      networks: gate(nodeNetworksMethods, nodeNetworks, NETWORK_LIMITS),
      holdings: gate(
        holdingsMethods,
        holdingsOfSwarm({ control, local: localHoldings, remoteContainers }, clock),
        HOLDINGS_LIMITS,
      ),
      details: gate(detailsMethods, details, DETAILS_LIMITS),
      audit: gate(auditMethods, auditHandlers(readers), (all) => all),
      recorder: audit.recorders.users,
    },
    called: {
      ...localContainers,
      ...localHoldings,
      readNodeAudit: (query, { signal }) => audit.read(query, signal),
    },
    close: events.close,
  };
}
