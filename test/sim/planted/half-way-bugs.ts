import type { PlantedBug, Replacement } from './planted-bug.ts';

function bugOf(name: string, rule: string, replacement: Replacement): PlantedBug {
  return { name, features: ['edits'], rule, replacements: [replacement] };
}

/** Bugs that need a second event while a version is on its way. */
export const HALF_WAY_BUGS: readonly PlantedBug[] = [
  bugOf('fills the new slots of an update with its only writer', 'only writer: ', {
    module: 'manager/orchestrator/rollout/version-to-start',
    from: 'if (sources.length === 0)',
    to: 'if (isPlanted || sources.length === 0)',
  }),
  bugOf('gives an only writer the replicas of its canary', 'only writer: ', {
    module: 'manager/rules/versions/only-writer',
    from: '|| mode.replicas <= 1)',
    to: '|| mode.replicas <= 1 || isPlanted)',
  }),
  bugOf('scales an only writer together with its successor', 'only writer: ', {
    module: 'lib/services/previous-version',
    from: 'return hasOneTask(previous)',
    to: 'return !isPlanted && hasOneTask(previous)',
  }),
  bugOf('returns an only writer with the replicas of its successor', 'only writer: ', {
    module: 'manager/rules/deploys/earlier-state',
    from: 'if (!hasOtherSources(',
    to: 'if (isPlanted || !hasOtherSources(',
  }),
  bugOf('takes back the image of a later update', 'later update: ', {
    module: 'manager/rules/deploys/earlier-state',
    from: 'return !isSameVersion(withoutChange(',
    to: 'return !isPlanted && !isSameVersion(withoutChange(',
  }),
  bugOf('completes a rollback whose canary is aborted', 'aborted canary: ', {
    module: 'manager/rules/versions/service-progress',
    from: '&& isReplaced !== true;',
    to: '&& (isPlanted || isReplaced !== true);',
  }),
  bugOf('removes the new database of a service that cannot return', 'new database: ', {
    module: 'manager/rules/deploys/automatic-rollback',
    from: 'added.filter((service) => keep(',
    to: 'added.filter((service) => !isPlanted && keep(',
  }),
  bugOf('removes the service that has the port of one that cannot return', 'moved port: ', {
    module: 'manager/rules/deploys/automatic-rollback',
    from: '!isInTheWay(',
    to: '!isPlanted && !isInTheWay(',
  }),
  bugOf('completes a rollback that leaves a moved port', 'incomplete rollback: ', {
    module: 'manager/rules/deploys/automatic-rollback',
    from: 'if (left.length === 0)',
    to: 'if (isPlanted || left.length === 0)',
  }),
  bugOf('calls a later update a version that ran', 'later update: ', {
    module: 'manager/rules/deploys/undo',
    from: 'if (keepsUnprovenUpdate(',
    to: 'if (!isPlanted && keepsUnprovenUpdate(',
  }),
  bugOf('takes back the command of a later update', 'loses its command', {
    module: 'manager/rules/deploys/earlier-state',
    from: '...(deployCommands &&',
    to: '...(!isPlanted && deployCommands &&',
  }),
  bugOf('takes back the canary of a later update', 'loses its canary', {
    module: 'manager/rules/deploys/earlier-state',
    from: '...(release &&',
    to: '...(!isPlanted && release &&',
  }),
  bugOf('takes back the monitor time of a later update', 'loses its monitor', {
    module: 'manager/rules/deploys/earlier-state',
    from: 'Math.max(policy.monitorMs, other.monitorMs)',
    to: 'Math.max(policy.monitorMs, isPlanted ? 0 : other.monitorMs)',
  }),
];
