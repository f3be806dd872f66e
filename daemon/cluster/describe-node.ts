import { cpus, networkInterfaces, totalmem } from 'node:os';
import { machinePlatform } from '../../agent/images/pull/machine-platform.ts';
import type { Image } from '../../agent/images/store/image-store.ts';
import { describeVolumes } from '../../agent/volumes/volume-claims.ts';
import { dashboardAddressOf } from '../../dashboard/server/tls-server.ts';
import type {
  AddressReports,
  DiskFault,
  FullDisk,
  MirrorSupport,
  NodeDescription,
  Symptom,
} from '../../lib/domain/objects.ts';
import { basePlatform } from '../../lib/images/platform.ts';
import { reportedPorts } from '../../lib/ingress/default-port.ts';
import { encryptionStageOf, sendsEncrypted } from '../../lib/network/node-encryption.ts';
import { isPublicAddress } from '../../lib/network/public-address.ts';
import { isTraefikImage } from '../../lib/services/own-proxies.ts';
import { NANO_PER_CPU } from '../../lib/text/units.ts';
import { VERSION } from '../../lib/version.ts';
import { LOG_FORMAT } from '../../proto/log-format.ts';
import type { NodeSeams } from '../engine/engine.ts';
import { describeRoots, type IdentityHolder } from '../identity/node-identity.ts';
import { usableAddresses } from './addresses.ts';
import type { MachineFacts } from './follow-machine.ts';
import type { NodeState } from './node-state.ts';

/** A node reports at most this many declared volumes of each image. */
const MAX_IMAGE_VOLUMES = 16;

interface DescribedNode extends NodeSeams {
  readonly state: NodeState;
  readonly identities: IdentityHolder;
}

interface Observations {
  readonly transferPort: number | undefined;
  readonly machine: MachineFacts;
  readonly diskFault: DiskFault | undefined;
  readonly fullDisk: FullDisk | undefined;
  readonly emulatedPlatforms: readonly string[];
  readonly symptoms: readonly Symptom[];
  readonly addressReports: AddressReports | undefined;
  readonly mirrorSupport: MirrorSupport | undefined;
}

function describeImage(image: Image, programPlatform: string | undefined): NodeDescription['images'][number] {
  const { id, references, digests, localReferences, localNamedAtMs, sizeBytes, config } = image;
  const platform = basePlatform(image);
  return {
    imageId: id,
    references,
    digests,
    localReferences,
    localNamedAtMs,
    sizeBytes,
    ...(image.privateRepositories && { privateRepositories: { items: image.privateRepositories } }),
    ...(isTraefikImage(config) ? { runsTraefik: true } : {}),
    ...(config.volumes.length === 0 ? {} : { volumes: config.volumes.slice(0, MAX_IMAGE_VOLUMES) }),
    exposedPorts: { items: reportedPorts(config.exposedPorts) },
    ...(platform === undefined ? {} : { platform }),
    ...(programPlatform === undefined || programPlatform === platform ? {} : { programPlatform }),
  };
}

export function describeNode(
  { options, state, engine, identities }: DescribedNode,
  {
    transferPort,
    machine,
    fullDisk,
    diskFault,
    emulatedPlatforms,
    symptoms,
    mirrorSupport,
    addressReports,
  }: Observations,
): NodeDescription {
  const encryptionKeys = engine.network.encryption()?.keys() ?? [];
  const encryption = engine.network.encryption()?.report();
  const usesInner = sendsEncrypted(encryptionStageOf(encryption?.stage));
  const innerAddress = usesInner ? engine.network.encryption()?.innerAddress() : undefined;
  const publicAddress = usableAddresses(networkInterfaces())
    .map(({ address }) => address)
    .find(isPublicAddress);
  const generic = options.genericResources;
  const webServer = engine.ingress.webServer();
  const webProblems = engine.ingress.problems();
  const firewall = engine.network.peers.firewall();
  const unreached = {
    nodes: engine.network.peers.reported(),
    tasks: engine.ingress.silentTasks(),
    ...(firewall && { firewall }),
  };
  return {
    hostname: options.hostname,
    runId: engine.executor.keeperInstance,
    os: 'linux',
    architecture: machinePlatform().architecture,
    ...(emulatedPlatforms.length === 0 ? {} : { emulatedPlatforms: { items: emulatedPlatforms } }),
    nanoCpus: cpus().length * NANO_PER_CPU,
    memoryBytes: totalmem(),
    engineVersion: VERSION,
    logFormat: LOG_FORMAT,
    engineLabels: options.labels,
    images: engine.images
      .list()
      .map((image) => describeImage(image, engine.images.ownProgramPlatform(image.id))),
    dataPathAddress: state.dataPathAddress,
    advertiseAddress: state.advertiseAddress,
    ...machine,
    ...describeVolumes(engine.volumes.list()),
    ...describeRoots(identities.current()),
    ...(encryptionKeys.length === 0 ? {} : { encryptionKeys }),
    ...(encryption === undefined ? {} : { encryption }),
    ...(transferPort === undefined ? {} : { transferPort }),
    ...(webServer === undefined ? {} : { webServer }),
    ...(options.dashboard.address === ''
      ? {}
      : { dashboardAddress: dashboardAddressOf(options.dashboard, innerAddress ?? state.advertiseAddress) }),
    ...(unreached.nodes.length + unreached.tasks.length === 0 && firewall === undefined ? {} : { unreached }),
    ...(webProblems.length === 0 ? {} : { webProblems: { items: webProblems } }),
    ...(symptoms.length === 0 ? {} : { symptoms: { items: symptoms } }),
    ...(addressReports && { addressReports }),
    ...(publicAddress && { publicAddress }),
    ...(mirrorSupport && { mirrorSupport }),
    ...(diskFault === undefined ? {} : { diskFault }),
    ...(fullDisk === undefined ? {} : { fullDisk }),
    ...(generic.length === 0 ? {} : { generic: { items: generic } }),
  };
}
