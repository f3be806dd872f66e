import { join } from 'node:path';
import { logSources } from '../../agent/containers/logs/forward/log-sources.ts';
import { kernelHasIpv6 } from '../../agent/network/kernel-port.ts';
import type { NodeNetworks } from '../../agent/node-networks.ts';
import { localLogs } from '../../agent/standalone/container-logs.ts';
import { swarmPorts } from '../../agent/standalone/core/host-ports.ts';
import { createLocalContainers, type LocalContainers } from '../../agent/standalone/local-containers.ts';
import { taskLogPath } from '../../agent/swarm/worker/worker-context.ts';
import { type NodeSeams, stateFolder, writableFolder } from '../engine/engine.ts';
import { workerFolder } from './agent-role.ts';
import type { Membership } from './membership.ts';

export interface NodeContainersDependencies extends NodeSeams {
  readonly membership: Membership;
  readonly networks: NodeNetworks;
}

/** Loads the standalone containers of this node. They are not restarted or changed until `begin` is called. */
export async function openNodeContainers(dependencies: NodeContainersDependencies): Promise<LocalContainers> {
  const { options, engine, membership, networks, clock, random, log } = dependencies;
  const { executor, images, volumes, network } = engine;
  const { dataRoot, cgroupParent } = options;
  const containers: LocalContainers = await createLocalContainers({
    executor,
    keeperInstance: () => executor.keeperInstance,
    images,
    volumes,
    network,
    networks: networks.named,
    facts: engine.facts,
    folder: join(dataRoot, 'containers.local'),
    stateFolder: stateFolder(options),
    taskLayersFolder: writableFolder(options),
    cgroupParent,
    tasks: () => membership.active()?.agent.worker.containers() ?? [],
    taskLogPath: (taskId) => taskLogPath(workerFolder(dataRoot), taskId),
    finishLog: (record) =>
      engine.forwarding.finish(logSources(localLogs(containers.context, [record]), options.logDriver)),
    hasIpv6: await kernelHasIpv6(),
    swarmPorts: () => swarmPorts(network.networkState(), membership.active()?.state.nodeId ?? ''),
    clock,
    random,
    log,
  });
  networks.begin(containers.context);
  engine.forwarding.addSources(() => logSources(localLogs(containers.context), options.logDriver));
  return containers;
}
