// All that is asked about the specification of a service, whoever writes it.

import type { Service, ServiceSpec } from '../../../lib/domain/objects.ts';
import { webPortsOf } from '../../../lib/ingress/ingress.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { scheduleWarnings } from '../../../lib/schedules/schedule.ts';
import { requireRealPasswords } from '../../../lib/services/hidden-passwords.ts';
import { imageVolumeWarnings } from '../../../lib/services/hidden-volumes.ts';
import { containersOf } from '../../../lib/services/sidecars.ts';
import { version1Warnings } from '../../../lib/services/version-1-settings.ts';
import { validateTemplates } from '../../../lib/validation/templates.ts';
import type { StoreView } from '../../store/store.ts';
import { requireSupportedSettings } from '../earlier-releases/supported-settings.ts';
import { platformWarnings } from '../images/platform-rules.ts';
import { defaultWarnings, requireChosenSize } from '../limits/defaults.ts';
import { encryptionWarnings } from '../networks/network-checks.ts';
import { checkSwarmPorts } from '../networks/swarm-ports.ts';
import { requireNoForeignVolume } from '../owners/foreign-volumes.ts';
import { affinityWarnings, budgetWarnings, strategyWarnings } from '../placement/placement-warnings.ts';
import { dependencyWarnings, requireAcyclicDependencies } from '../services/dependency-rules.ts';
import {
  aliasWarnings,
  constraintWarnings,
  genericWarnings,
  hostBitWarnings,
  ipv6PortWarnings,
  natPortWarnings,
  portAccessWarnings,
  requireFreePorts,
  requireFreeServiceName,
  requireNoOpenTwin,
  requirePossibleReservation,
  requireReferences,
  requireSameIdentity,
} from '../services/service-checks.ts';
import { requirePossibleSidecars } from '../services/sidecar-checks.ts';
import { heldClaimWarnings, requireNotHeld } from '../versions/held-claims.ts';
import { keepWarnings, requirePossibleRelease, trialWarnings } from '../versions/release-checks.ts';
import { requireNoWriterElsewhere } from '../volumes/second-writers.ts';
import { requireOwnSlotVolumes } from '../volumes/volume-tracking.ts';
import { requireFreeDomains, sharedDomainWarnings } from '../web/domain-claims.ts';
import { moveWarnings } from '../web/domain-moves.ts';
import {
  ingressWarnings,
  requireEffectiveBarriers,
  requireOpenWebPorts,
  requireProtectedAdditions,
  requireReachable,
} from '../web/ingress-rules.ts';
import { requireKeptAccess } from '../web/rollback-access.ts';
import { requireNoDashboardDomain } from '../web/swarm-ingress-rules.ts';

/** A `backup` brings services that another swarm has accepted, and the `leader` only derives from stored ones. */
export type Writer = 'user' | 'leader' | 'backup';

export interface ServiceWrite {
  /** The state after the write, but with this service as it was, and without those that are created after it. */
  readonly view: StoreView;
  /** Returns the state after the whole write. */
  readonly after: () => StoreView;
  readonly service: Service;
  readonly spec: ServiceSpec;
  readonly before: Service | undefined;
  /** True if a user asks for an earlier version. The status of the service shows other rollbacks. */
  readonly isRollback: boolean;
  /** Returns what helps if this other service has a port or a domain. */
  readonly hintFor: ((holder: Service) => string | undefined) | undefined;
}

export interface Requirement {
  /** The writers who can bring this fault about. With the others, it is stored data, which keeps working. */
  readonly writers: readonly Writer[];
  /** Throws the refusal. */
  readonly require: (write: ServiceWrite) => unknown;
  /** True if a stored fault does not excuse the write, because another one may hide behind it. */
  readonly isStrict?: boolean;
}

const ALL: readonly Writer[] = ['user', 'leader', 'backup'];
const IN_THIS_SWARM: readonly Writer[] = ['user', 'leader'];
const FROM_OUTSIDE: readonly Writer[] = ['user', 'backup'];
const USERS: readonly Writer[] = ['user'];

function beginsRollback(before: Service, { updateStatus }: Service): boolean {
  return updateStatus?.state === 'rollback_started' && !isSameData(updateStatus, before.updateStatus);
}

/** What makes a write invalid, by code, in the order in which users hear of it. */
export const REQUIREMENTS = {
  'bad-template': {
    writers: USERS,
    isStrict: true,
    require: ({ spec, before }) => validateTemplates(spec, before?.spec),
  },
  'hidden-password': {
    writers: USERS,
    require: ({ spec, before }) => requireRealPasswords(spec, before?.spec),
  },
  'other-identity': {
    writers: ALL,
    require: ({ spec, before }) => before && requireSameIdentity(before, spec),
  },
  'name-taken': {
    writers: ALL,
    require: ({ view, spec, before }) => before ?? requireFreeServiceName(view, spec.name),
  },
  'missing-reference': {
    writers: IN_THIS_SWARM,
    require: ({ view, spec, before }) => requireReferences(view, spec, before?.spec),
  },
  'bad-sidecar': {
    writers: USERS,
    require: ({ view, spec, before }) => requirePossibleSidecars(view, spec, before?.spec),
  },
  'port-taken': {
    writers: ALL,
    require: ({ view, spec, before, hintFor }) => requireFreePorts(view, spec, before, hintFor),
  },
  'open-twin': { writers: USERS, require: ({ spec, before }) => before && requireNoOpenTwin(before, spec) },
  'circular-dependency': {
    writers: IN_THIS_SWARM,
    require: ({ view, spec }) => requireAcyclicDependencies(view, spec),
  },
  'impossible-reservation': {
    writers: IN_THIS_SWARM,
    require: ({ view, spec }) => requirePossibleReservation(view, spec),
  },
  'domain-on-host-network': { writers: USERS, require: ({ view, spec }) => requireReachable(view, spec) },
  'domain-of-dashboard': { writers: ALL, require: ({ view, spec }) => requireNoDashboardDomain(view, spec) },
  'domain-taken': {
    writers: ALL,
    require: ({ view, spec, before, hintFor }) => requireFreeDomains(view, spec, before, hintFor),
  },
  'held-for-rollback': {
    writers: FROM_OUTSIDE,
    require: ({ view, spec, before }) => requireNotHeld(view, spec, before),
  },
  'opening-rollback': {
    writers: IN_THIS_SWARM,
    isStrict: true,
    require: ({ view, service, before, isRollback }) =>
      before &&
      (isRollback || beginsRollback(before, service)) &&
      requireKeptAccess(view, before, service.spec),
  },
  'unprotected-addition': {
    writers: USERS,
    require: ({ view, spec, before }) => requireProtectedAdditions(view, spec, before),
  },
  'web-port-taken': {
    writers: FROM_OUTSIDE,
    require: ({ after, spec, before }) =>
      webPortsOf(spec).length > 0 && requireOpenWebPorts(after(), spec, before),
  },
  'ineffective-barrier': {
    writers: USERS,
    require: ({ view, spec, before }) => requireEffectiveBarriers(view, spec, before),
  },
  'unsupported-setting': {
    writers: USERS,
    isStrict: true,
    require: ({ view, spec, before }) => requireSupportedSettings(view, spec, before?.spec),
  },
  'port-of-swarm': {
    writers: IN_THIS_SWARM,
    require: ({ view, spec, before }) => checkSwarmPorts(view, spec, before?.spec),
  },
  'volume-of-other-slot': {
    writers: USERS,
    require: ({ view, service, spec }) => requireOwnSlotVolumes(view, { ...service, spec }),
  },
  'volume-of-other-stack': {
    writers: USERS,
    require: ({ view, service, before, isRollback }) =>
      isRollback || requireNoForeignVolume(view, service, before),
  },
  'writer-of-other-stack': {
    writers: USERS,
    require: ({ view, service, before, isRollback }) =>
      requireNoWriterElsewhere(view, service, before === undefined && !isRollback),
  },
  'unchosen-size': {
    writers: USERS,
    require: ({ view, service, before, isRollback }) =>
      isRollback || (before && beginsRollback(before, service)) || requireChosenSize(view, service, before),
  },
  'release-with-volume': { writers: USERS, require: ({ view, spec }) => requirePossibleRelease(view, spec) },
} satisfies Record<string, Requirement>;

export type Warn = (write: ServiceWrite) => readonly string[];

/** Side effects that can cost data, protection or the traffic of another service, by code. */
export const HARMS = {
  'port-access': ({ view, spec, before }) =>
    before === undefined ? [] : portAccessWarnings(view, before.spec, spec),
  'wide-allow-list': ({ spec, before }) => hostBitWarnings(spec, before?.spec),
  'traffic-of-swarm': ({ view, spec, before }) => checkSwarmPorts(view, spec, before?.spec),
  'shared-domain': ({ view, spec, before }) => sharedDomainWarnings(view, spec, before),
  'moving-domain': ({ view, spec, before }) => moveWarnings(view, spec, before),
  'rollback-hindered': ({ view, spec, before }) => heldClaimWarnings(view, spec, before),
  'hidden-volume': ({ view, spec }) => imageVolumeWarnings([...view.nodes.values()], spec),
} satisfies Record<string, Warn>;

/** What else will not work as the user may expect, by code. */
export const ADVICE = {
  'unmet-constraint': ({ view, spec }) => constraintWarnings(view, spec),
  'unmet-affinity': ({ view, spec }) => affinityWarnings(view, spec),
  'idle-strategy': ({ spec }) => strategyWarnings(spec),
  'missing-resource': ({ view, spec }) => genericWarnings(view, spec),
  'missing-encryption': ({ view, spec }) => encryptionWarnings(view, spec),
  'hidden-alias': ({ view, spec }) => aliasWarnings(view, spec),
  'port-without-ipv6': ({ view, spec }) => ipv6PortWarnings(view, spec),
  'port-behind-nat': ({ view, spec }) => natPortWarnings(view, spec),
  'default-limit': ({ view, service, before }) => defaultWarnings(view, service, before),
  'tight-budget': ({ view, spec }) => budgetWarnings(view, spec),
  'unmet-dependency': ({ view, spec }) => dependencyWarnings(view, spec),
  'domain-settings': ({ view, spec, before }) => ingressWarnings(view, spec, before?.spec),
  'schedule-settings': ({ spec }) => scheduleWarnings(spec),
  'control-group-version': ({ spec }) => [...new Set(containersOf(spec.task).flatMap(version1Warnings))],
  'image-platform': ({ view, service }) => platformWarnings(view, service),
  'untried-version': ({ service }) => trialWarnings(service),
  'unjudged-version': ({ service, before }) => keepWarnings(before, service),
} satisfies Record<string, Warn>;
