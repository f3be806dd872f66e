import { realpath } from 'node:fs/promises';
import {
  checkRelabel,
  freeLevel,
  type LabelRequest,
  labelsOf,
  loadedProfiles,
  ownProfileText,
  parseContext,
  profileOfLabel,
  profileStep,
  SKEP_PROFILE,
  wantedProfile,
} from '../../../lib/containers/security-modules.ts';
import { ensureError, SkepError } from '../../../lib/errors.ts';
import type { SelinuxFacts } from '../../../lib/host-check/host-facts.ts';
import type { Log } from '../../../lib/seams.ts';
import {
  PROFILE_LOADER,
  readLoadedProfiles,
  readSelinux,
} from '../../../platform/host-facts/security-facts.ts';
import { textOrNull } from '../../../platform/host-facts/text-or-null.ts';
import { runProgram } from '../../../platform/run-program.ts';
import { joinsOf } from './core/namespace-plan.ts';
import type { ContainerRequest } from './executor.ts';
import type { SecurityLabels } from './label-plan.ts';

const LOAD_TIMEOUT_MS = 30_000;

type ListLabels = () => Promise<ReadonlyMap<string, SecurityLabels>>;

/** Starts a container; returns null when the keeper's version cannot label files. */
type LabelledStart<Result> = (labels: SecurityLabels) => Promise<Result | null>;

/**
 * Starts a container with labels, if the keeper supports them. After an upgrade, the previous keeper runs until the new
 * one takes over. Until then, containers start without labels, and a container that requests a label gets an error.
 */
export async function startLabelled<Result>(
  labels: SecurityLabels,
  isRequested: boolean,
  start: LabelledStart<Result>,
): Promise<Result> {
  const labelled = await start(labels);
  if (labelled !== null) return labelled;
  const { profile } = labels;
  const unlabelled = isRequested ? null : await start(profile === undefined ? {} : { profile });
  if (unlabelled !== null) return unlabelled;
  throw new SkepError(
    'FAILED_PRECONDITION',
    'the running container keeper is too old to set SELinux labels on files',
    {
      help: 'try again within 10 minutes, when the new keeper has taken over, or use --security-opt label=disable',
    },
  );
}

function requestsLabel({ selinux }: ContainerRequest): boolean {
  return selinux !== undefined && selinux.disabled !== true;
}

export interface SecurityModules {
  /** Throws FAILED_PRECONDITION when the node lacks the AppArmor profile, or when a folder must not be relabelled. */
  startWithLabels<Result>(request: ContainerRequest, start: LabelledStart<Result>): Promise<Result>;
  /** Loads the AppArmor profile again if it is missing, before another program enters the container. */
  restoreProfile(labels: SecurityLabels): Promise<void>;
}

/** Returns the profile name once loaded; undefined if the node has no AppArmor or cannot load Skep's profile. */
type EnsureProfile = (profile: string) => Promise<string | undefined>;

/** Starts loading Skep's profile if AppArmor is enabled. The returned function waits until it is loaded. */
function openProfiles(log: Log): EnsureProfile {
  let loading: Promise<boolean> | null = null;
  let isReported = false;

  const load = async (): Promise<boolean> => {
    const label = (await textOrNull('/proc/self/attr/apparmor/current')) ?? '';
    const input = ownProfileText(profileOfLabel(label));
    try {
      const options = { input, timeoutMs: LOAD_TIMEOUT_MS };
      await runProgram(PROFILE_LOADER, ['--replace', '--skip-cache', '--quiet'], options);
      return true;
    } catch (thrown) {
      if (!isReported) {
        log('warn', 'Containers run without an AppArmor profile, because it cannot be loaded.', {
          profile: SKEP_PROFILE,
          reason: ensureError(thrown).message,
        });
      }
      isReported = true;
      return false;
    }
  };
  const loadOnce = (): Promise<boolean> => {
    loading ??= load().finally(() => {
      loading = null;
    });
    return loading;
  };

  const ensureLoaded = async (profile: string): Promise<string | undefined> => {
    await loading;
    let canLoad = true;
    for (;;) {
      const listing = await readLoadedProfiles();
      if (listing === null) return undefined;
      const step = profileStep(profile, loadedProfiles(listing), canLoad);
      if (step === 'enter') return profile;
      if (step === 'go-without') return undefined;
      canLoad = await loadOnce();
    }
  };

  // Load the profile even if it is there already, because that copy may be from an earlier version of Skep.
  void readLoadedProfiles().then((listing) => listing === null || loadOnce());
  return ensureLoaded;
}

function labelRequestOf(request: ContainerRequest, byId: ReadonlyMap<string, SecurityLabels>): LabelRequest {
  const { selinux, privileged, pidNamespace, ipcNamespace } = request;
  const { pid, ipc } = joinsOf(request);
  const joined = byId.get(ipc ?? pid ?? '')?.program;
  return {
    ...(selinux === undefined ? {} : { selinux }),
    ...(privileged === undefined ? {} : { privileged }),
    isOnNode: pidNamespace?.kind === 'host' || ipcNamespace?.kind === 'host',
    ...(joined === undefined ? {} : { joined }),
  };
}

/** Reads the SELinux mode and policy of the machine, which change only at boot. */
async function readSelinuxFacts(log: Log): Promise<SelinuxFacts | null> {
  const facts = await readSelinux();
  if (facts?.canStart === false) {
    const type = facts.contexts?.program.type ?? '';
    log('warn', 'Containers run without an SELinux label, because the policy has no type for it.', { type });
  }
  return facts;
}

export function openSecurityModules(log: Log, listLabels: ListLabels): SecurityModules {
  const ensureProfile = openProfiles(log);
  const selinux = readSelinuxFacts(log);
  /** SELinux levels, by the ID of a container that is starting: the keeper does not list these containers yet. */
  const levels = new Map<string, string>();

  const contextsFor = async (request: ContainerRequest): Promise<Omit<SecurityLabels, 'profile'>> => {
    const facts = await selinux;
    const contexts = facts?.contexts ?? null;
    // A container that requests a label never starts without one: it gets either the label or an error.
    if (contexts === null || !(facts?.canStart === true || requestsLabel(request))) return {};
    for (const { source, relabel } of request.binds) {
      // `checkBinds` reports a missing source later.
      if (relabel !== undefined) checkRelabel(await realpath(source).catch(() => source));
    }
    const byId = await listLabels();
    const taken = new Set<string>();
    for (const [id, { program = '' }] of byId)
      if (id !== request.id) taken.add(parseContext(program)?.level ?? '');
    for (const [id, level] of levels) if (id !== request.id) taken.add(level);
    const level = freeLevel(request.id, taken);
    levels.set(request.id, level);
    return labelsOf(labelRequestOf(request, byId), contexts, level);
  };

  return {
    startWithLabels: async (request, start) => {
      const profile = await ensureProfile(wantedProfile(request));
      try {
        const labels = {
          ...(profile === undefined ? {} : { profile }),
          ...(await contextsFor(request)),
        };
        const relabels = request.binds.some(({ relabel }) => relabel !== undefined);
        return await startLabelled(labels, requestsLabel(request) || relabels, start);
      } finally {
        levels.delete(request.id);
      }
    },
    restoreProfile: async ({ profile }) => {
      if (profile !== undefined) await ensureProfile(profile);
    },
  };
}
