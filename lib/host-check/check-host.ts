import { SKEP_CONTEXTS, SKEP_PROFILE } from '../containers/security-modules.ts';
import { DEFAULT_CLUSTER_SPEC } from '../defaults.ts';
import { overlayConflict } from '../network/beside-docker.ts';
import { blocksOverlap, parseBlock } from '../network/ip-address.ts';
import { encryptionStageOf } from '../network/node-encryption.ts';
import { type ChosenPorts, DEFAULT_PORTS } from '../network/ports.ts';
import { formatByteSize } from '../text/units.ts';
import type { ExposureFacts } from './exposure-check.ts';
import { errorFinding, type Finding, okFinding, warningFinding } from './finding.ts';
import { firewallFindings, isOlderThan, otherProgramFindings } from './firewall-check.ts';
import type { FirewallUse } from './firewall-needs.ts';
import type { AppArmorFacts, DiskFacts, HostFacts, SelinuxFacts } from './host-facts.ts';
import { controlGroupFinding, kernelFindings } from './kernel-check.ts';
import {
  commonMtuOf,
  confirmedByReverse,
  type OtherPaths,
  type PathOrigin,
  pairFindings,
} from './path-check.ts';
import { downFinding, type PeerFacts, peerFindings } from './peer-check.ts';
import { portFindings } from './port-check.ts';

/** The swarm settings of a node that runs Skep. A machine without Skep is checked with the defaults. */
export interface SwarmFacts {
  readonly ports: ChosenPorts;
  readonly isWorker: boolean;
  /** Whether the machine is also in a swarm of Docker. */
  readonly hasDockerSwarm?: boolean;
  readonly pools: readonly string[];
  readonly networks: readonly NamedSubnet[];
  readonly peers: readonly PeerFacts[];
  /** Absent outside a swarm, and with a daemon of an earlier version. */
  readonly own?: PathOrigin;
  /** This machine's interface to the other nodes; absent = unknown. */
  readonly link?: string;
  /** Only a manager can ask other nodes. */
  readonly others?: OtherPaths;
  readonly services?: ExposureFacts['services'];
  /** The IDs of the nodes that the managers have lost; only a manager knows them. */
  readonly downNodes?: readonly string[];
  readonly dashboardPort?: number | undefined;
}

/** The defaults for a machine that may become a manager of a new swarm. */
export const NO_SWARM: SwarmFacts = {
  ports: DEFAULT_PORTS,
  isWorker: false,
  pools: DEFAULT_CLUSTER_SPEC.defaultAddressPools,
  networks: [],
  peers: [],
};

function rootFinding(isRoot: boolean): Finding {
  return isRoot
    ? okFinding('root', 'running as root')
    : errorFinding('root', 'only root can run all checks', 'sudo skep system check');
}

/** Checks everything about a machine that matters to Skep, in the order in which problems should be fixed. */
export function checkHost(host: HostFacts, swarm: SwarmFacts = NO_SWARM): readonly Finding[] {
  return [
    rootFinding(host.isRoot),
    ...kernelFindings(host.kernel),
    controlGroupFinding(host.controlGroups),
    clockFinding(host.isClockSynchronized),
    diskFinding(host.disk),
    appArmorFinding(host.appArmor),
    selinuxFinding(host.selinux),
    ...portFindings(swarm.ports, host.portHolders, swarm.isWorker),
    ...dockerSwarmFindings(swarm),
    ...firewallFindings(host.firewall, firewallUse(host, swarm)),
    ...otherProgramFindings(host.otherPrograms),
    webServerFinding(host.haproxyVersion),
    programFinding('volume moves', 'rsync', host.hasRsync, 'volumes cannot move to or from this node'),
    programFinding('backups', 'restic', host.hasRestic, 'this node cannot back up or restore volumes'),
    ...addressFindings(host.routes, swarm.pools, swarm.networks),
    ...connectionFindings(swarm),
  ];
}

function dockerSwarmFindings({ hasDockerSwarm, ports }: SwarmFacts): readonly Finding[] {
  const conflict = hasDockerSwarm === true ? overlayConflict(ports.dataPath) : undefined;
  return conflict === undefined ? [] : [errorFinding('docker swarm', conflict.reason, conflict.help)];
}

function firewallUse({ portHolders }: HostFacts, swarm: SwarmFacts): FirewallUse {
  const { ports, isWorker, own, peers, link, dashboardPort } = swarm;
  return {
    ...{ ports, isWorker, link, dashboardPort },
    nodes: peers.map(({ address, seenAddress }) => (seenAddress ? [address, seenAddress] : [address])),
    stage: encryptionStageOf(own?.encryptionStage),
    hasDomains: own !== undefined && portHolders.some(({ program }) => program === 'haproxy'),
  };
}

function connectionFindings({
  own,
  peers: ownPaths,
  others: otherPaths,
  downNodes = [],
  ports,
  link = 'INTERFACE',
}: SwarmFacts): readonly Finding[] {
  const origin = own ?? { hostname: 'this node', address: '' };
  const all = [{ origin, paths: ownPaths }, ...(otherPaths?.reports ?? [])];
  const confirm = confirmedByReverse(all);
  const peers = ownPaths.map((path) => confirm(origin, path));
  const others = otherPaths && {
    ...otherPaths,
    reports: otherPaths.reports.map((report) => ({
      ...report,
      paths: report.paths.map((path) => confirm(report.origin, path)),
    })),
  };
  const commonMtu = commonMtuOf([...peers, ...(others?.reports.flatMap(({ paths }) => paths) ?? [])]);
  const settings = {
    dataPathPort: ports.dataPath,
    transferPort: ports.transfer,
    link,
    ...(commonMtu === undefined ? {} : { commonMtu }),
  };
  return [
    ...peers.flatMap((peer) =>
      downNodes.includes(peer.nodeId ?? '') ? [downFinding(peer)] : peerFindings(origin, peer, settings),
    ),
    ...(others === undefined ? [] : pairFindings({ origin, paths: peers }, others, settings)),
  ];
}

function appArmorFinding(appArmor: AppArmorFacts | null): Finding {
  const subject = 'AppArmor';
  if (appArmor === null) return okFinding(subject, 'off');
  if (appArmor.hasLoader) return okFinding(subject, `containers run under the profile ${SKEP_PROFILE}`);
  const text = 'apparmor_parser is not installed: containers run without a profile';
  return warningFinding(subject, text, 'apt-get install apparmor && systemctl restart skepd');
}

/** Debian's policy needs Skep's module. Other policies already have labels for containers. */
const LOAD_POLICY =
  "/usr/lib/skep/packaging/selinux.sh load && systemctl restart skepd; with a policy other than Debian's: install " +
  'container-selinux, and run skepd as container_runtime_t';

/** Checks whether SELinux isolates containers. */
function selinuxFinding(selinux: SelinuxFacts | null): Finding {
  const subject = 'SELinux';
  if (selinux === null) return okFinding(subject, 'off');
  const { contexts, canStart } = selinux;
  if (contexts === null)
    return warningFinding(
      subject,
      'the policy has no label for containers: they run without one',
      LOAD_POLICY,
    );
  const { type } = contexts.program;
  if (canStart) return okFinding(subject, `containers run as ${type}, each with its own level`);
  const isSkepPolicy = type === SKEP_CONTEXTS.program.type;
  const remedy = isSkepPolicy ? 'restorecon -R /usr/lib/skep && systemctl restart skepd' : LOAD_POLICY;
  return warningFinding(
    subject,
    `the policy does not allow skepd to start ${type}: containers run without a label`,
    remedy,
  );
}

/** The first version of HAProxy that can add backends without a reload. */
const OLDEST_HAPROXY = [2, 6] as const;

/** Reports whether this version can serve the domains of services. */
export function isUsableHaproxy(version: string): boolean {
  return version !== '' && !isOlderThan(version, OLDEST_HAPROXY);
}

/** Checks whether the machine can serve the domains of services. `version` is null when HAProxy is not installed. */
function webServerFinding(version: string | null): Finding {
  const subject = 'domains';
  if (version === null) {
    const text = 'HAProxy is not installed: this node does not serve the domains of services';
    return warningFinding(subject, text, 'apt-get install haproxy');
  }
  if (isUsableHaproxy(version)) return okFinding(subject, `HAProxy ${version}`);
  const text = `HAProxy ${version} is older than ${OLDEST_HAPROXY.join('.')}: this node does not serve the domains of services`;
  return warningFinding(subject, text, 'install HAProxy 2.6 or newer, for example from Debian 12');
}

/** Checks for a program that only one feature needs. Its Debian package has the same name. */
function programFinding(subject: string, program: string, isInstalled: boolean, effect: string): Finding {
  return isInstalled
    ? okFinding(subject, `${program} is installed`)
    : warningFinding(subject, `${program} is not installed: ${effect}`, `apt-get install ${program}`);
}

/** With less free space, managers soon cannot write their log, and nodes cannot pull images. */
const MIN_FREE_BYTES = 100 * 1024 * 1024;
/** The disk usage that causes a warning. It is above the 85 % at which Skep starts to remove unused images. */
const NEARLY_FULL_SHARE = 0.9;

/** File systems that cannot hold the writable layer of overlayfs. */
const UNWRITABLE_BY_OVERLAY = /^(?:nfs4?|cifs|smb3?|vfat|exfat|ntfs3?|fuse.*|9p|overlay|aufs|ecryptfs)$/;

const OTHER_DISK = 'mount a disk with ext4, xfs or btrfs';

function clockFinding(isSynchronized: boolean | null): Finding {
  if (isSynchronized === true) return okFinding('clock', 'synchronized over the network');
  if (isSynchronized === null) return okFinding('clock', 'cannot tell whether the clock is synchronized');
  const text = "not synchronized: nodes reject each other's certificates when their clocks are minutes apart";
  return warningFinding('clock', text, 'apt-get install systemd-timesyncd && timedatectl set-ntp true');
}

/** Checks whether the data root can hold images and state. */
function diskFinding(disk: DiskFacts): Finding {
  const { folder, fileSystem, isReadOnly, sizeBytes, freeBytes, files, freeFiles } = disk;
  const subject = 'disk';
  if (isReadOnly) return errorFinding(subject, `${folder} is read-only`, `mount -o remount,rw ${folder}`);
  if (UNWRITABLE_BY_OVERLAY.test(fileSystem)) {
    const text = `${folder} is on ${fileSystem}, which containers cannot write to`;
    return errorFinding(subject, text, `${OTHER_DISK} at ${folder}`);
  }
  const free = `${formatByteSize(freeBytes)} of ${formatByteSize(sizeBytes)} free`;
  const prune = 'skep system df, then skep image prune --all';
  if (freeBytes < MIN_FREE_BYTES) return errorFinding(subject, `${folder} is full: ${free}`, prune);
  if (files > 0 && freeFiles === 0) return errorFinding(subject, `${folder} has no free inodes`, prune);
  if (fileSystem === 'tmpfs') {
    return warningFinding(
      subject,
      `${folder} is in memory: all data is lost at the next boot`,
      `${OTHER_DISK} at ${folder}`,
    );
  }
  if (freeBytes < sizeBytes * (1 - NEARLY_FULL_SHARE)) {
    return warningFinding(
      subject,
      `${folder} is nearly full: ${free}; unused images are being removed`,
      prune,
    );
  }
  return okFinding(subject, `${folder} on ${fileSystem || 'an unknown file system'}: ${free}`);
}

/** A network of Skep with the subnet of its tasks. */
interface NamedSubnet {
  readonly isIngress?: boolean;
  readonly name: string;
  readonly subnet: string;
  /** True for the address of a node in the overlay; `name` is then that of the node. */
  readonly isNode?: boolean;
}

const SET_POOL = 'skep swarm init --default-addr-pool SUBNET';

function overlaps(left: string, right: string): boolean {
  const [leftBlock, rightBlock] = [parseBlock(left), parseBlock(right)];
  return leftBlock !== undefined && rightBlock !== undefined && blocksOverlap(leftBlock, rightBlock);
}

function covers(route: string, pool: string): boolean {
  const [routeBlock, poolBlock] = [parseBlock(route), parseBlock(pool)];
  return (
    routeBlock !== undefined &&
    poolBlock !== undefined &&
    routeBlock.prefixLength <= poolBlock.prefixLength &&
    overlaps(route, pool)
  );
}

/** Checks whether the machine's routes overlap overlay networks, and leave addresses for new ones. */
function addressFindings(
  routes: readonly string[],
  pools: readonly string[],
  networks: readonly NamedSubnet[],
): readonly Finding[] {
  const subject = 'addresses';
  const conflicts = networks.flatMap(({ name, subnet, isIngress, isNode }) => {
    const route = routes.find((candidate) => overlaps(candidate, subnet));
    if (route === undefined) return [];
    if (isNode === true) {
      const text = `this machine's route to ${route} contains ${subnet}, the address of the node ${name} in the overlay`;
      return [
        warningFinding(subject, text, 'give no machine of your network this address: no node could reach it'),
      ];
    }
    const text = `this machine's route to ${route} overlaps the subnet ${subnet} of the network ${name}: one of them is unreachable`;
    return [
      warningFinding(
        subject,
        text,
        isIngress === true
          ? `skep network inspect ${name} shows the next step as "Problem"; a new route takes a minute to get there`
          : `skep network create OTHER, then for each of its services: skep service update --network-rm ${name} --network-add OTHER SERVICE`,
      ),
    ];
  });
  const usablePools = pools.filter((pool) => !routes.some((route) => covers(route, pool)));
  if (usablePools.length === 0 && pools.length > 0) {
    const text = `routes of this machine cover ${pools.join(', ')}, the address pool of overlay networks`;
    return [...conflicts, errorFinding(subject, text, SET_POOL)];
  }
  if (conflicts.length > 0) return conflicts;
  const avoided = routes.filter((route) => usablePools.some((pool) => overlaps(route, pool)));
  const text =
    avoided.length === 0
      ? `no route of this machine overlaps ${usablePools.join(', ')}`
      : `overlay networks avoid ${avoided.join(', ')}`;
  return [okFinding(subject, text)];
}
