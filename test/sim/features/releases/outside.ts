import type { ServiceSpec } from '../../../../lib/domain/objects.ts';
import { SkepError } from '../../../../lib/errors.ts';
import type { ControlApi } from '../../../../manager/api/control-api.ts';
import type { LeadingDependencies } from '../../../../manager/leading.ts';
import { pause } from '../../../../platform/system-clock.ts';
import type { DeployStackRequest } from '../../../../proto/messages.ts';
import type { Inputs } from '../../cluster/inputs.ts';
import { digestOf, withVersion } from '../../cluster/versions.ts';
import type { ReleaseOracle } from './oracle.ts';

export const STACK = 'go';
/** The application that a repository describes. Users also change it by hand. */
export const FOLLOWED = 'go_web';
/** The application that follows its tag. */
export const TAGGED = 'feed';
const PROGRAM_MS = 300;

/** What the git server and the registry have now. */
export interface Outside {
  /** The stack file of each commit is this specification, with the version of the commit; undefined = git is away. */
  spec: ServiceSpec | undefined;
  /** The version of each commit, oldest first. */
  readonly commits: number[];
  /** The number of commits that changed other services of the stack. */
  otherChanges: number;
  /** The version that the tag refers to. */
  tagged: number;
}

export function fingerprintOf({ commits, otherChanges }: Outside): string {
  return `${commits.at(-1)}-${otherChanges}`;
}

function requestOf({ spec }: Outside, version: number): DeployStackRequest {
  if (spec === undefined) throw new SkepError('UNAVAILABLE', 'the git server does not answer');
  const services = [{ spec: withVersion(spec, version) }];
  return {
    name: STACK,
    services,
    networks: [],
    externalNetworks: [],
    files: [],
    prune: false,
    resolveImage: 'never',
  };
}

/** Returns the models of git, of the programs that compare and deploy a checkout, and of the registry. */
export function serversOf(
  outside: Outside,
  { clock, chance }: Inputs,
  oracle: ReleaseOracle,
  api: ControlApi,
): Pick<LeadingDependencies, 'resolve' | 'copies'> {
  const runProgram = async (signal: AbortSignal): Promise<void> => {
    await pause(clock, chance.below(PROGRAM_MS), signal);
    signal.throwIfAborted();
  };
  return {
    async resolve(reference) {
      return { kind: 'digest', reference, digest: digestOf(outside.tagged) };
    },
    copies: {
      async read(_source, signal) {
        await runProgram(signal);
        const version = outside.commits.at(-1) ?? 0;
        const fingerprint = fingerprintOf(outside);
        const commit = String(outside.commits.length).padStart(7, '0').padEnd(40, 'a');
        const { parts } = await api.planStack(requestOf(outside, version), new Map());
        const differences = parts.some(({ outcome }) => outcome !== 'unchanged') ? 'changed' : '';
        const found = { commit, fingerprint, serviceCount: 1, builtServices: [], differences };
        return { comparison: { ...found, orphans: [], warnings: [] }, knownHosts: '' };
      },
      async deploy(_source, { comparison: { fingerprint }, failedVersions, asksRegistries, signal }) {
        await runProgram(signal);
        const request = {
          ...requestOf(outside, Number.parseInt(fingerprint, 10)),
          repository: { fingerprint, failedVersions },
        };
        await api.deployStack(request, new Map(), 'repository');
        if (!asksRegistries) oracle.counts['healed drifts'] += 1;
        await runProgram(signal);
      },
      remove: async () => undefined,
      clear: async () => undefined,
    },
  };
}
