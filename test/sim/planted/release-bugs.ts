import type { PlantedBug } from './planted-bug.ts';

const SYNC_STEP = 'manager/operations/repositories/core/sync-step';

/** Bugs that bring back a failed version or an old secret. Version 0.3.0 had each of them. */
export const RELEASE_BUGS: readonly PlantedBug[] = [
  {
    name: 'heals a stack with a commit that failed',
    features: ['releases'],
    rule: 'rule 1: ',
    replacements: [
      {
        module: SYNC_STEP,
        from: 'isAttempted && attempt?.failure',
        to: '!isPlanted && isAttempted && attempt?.failure',
      },
      {
        module: SYNC_STEP,
        from: "drift: 'refuse'",
        to: "get drift() { return isPlanted ? 'retry' : 'refuse'; }",
      },
    ],
  },
  {
    name: 'takes back a secret together with an image',
    features: ['releases'],
    rule: 'rule 2: ',
    replacements: [
      {
        module: 'lib/services/file-versions',
        from: 'const isNewer = reference.fixed',
        to: 'const isNewer = !isPlanted && reference.fixed',
      },
    ],
  },
  {
    name: 'rolls back to a version that failed',
    features: ['releases'],
    rule: 'rule 1: ',
    replacements: [
      {
        module: 'manager/rules/versions/rollback-rules',
        from: 'const outcome = previousOutcomeOf(service)',
        to: "const outcome = isPlanted ? 'ran' : previousOutcomeOf(service)",
      },
    ],
  },
  {
    name: 'gives a service without tasks a new version without its canary',
    features: ['releases'],
    rule: 'rule 1: ',
    replacements: [
      {
        module: 'lib/services/previous-version',
        from: "if (unproven !== 'spec' ||",
        to: "if (isPlanted || unproven !== 'spec' ||",
      },
    ],
  },
];
