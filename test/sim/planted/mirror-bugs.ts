import type { PlantedBug, Replacement } from './planted-bug.ts';

function losingWrites(name: string, ...replacements: readonly Replacement[]): PlantedBug {
  return { name, features: ['mirrors'], rule: 'but lacks earlier ones', replacements };
}

/** Bugs that lose acknowledged writes of a replicated volume, or keep its tasks stopped. */
export const MIRROR_BUGS: readonly PlantedBug[] = [
  losingWrites('thaws the copy that has lost its place', {
    module: 'agent/volumes/mirrors/copy-work',
    from: 'const { drbd, volumes, copy } = work;',
    to: 'const { drbd, volumes, copy } = work; if (isPlanted) await drbd.disconnect(copy.record).then(() => drbd.thaw(copy.record));',
  }),
  losingWrites(
    'promotes a copy that is only consistent',
    {
      module: 'manager/rules/mirrors/mirror-state',
      from: 'return report?.isTrusted === true',
      to: 'return (isPlanted && report?.device?.disk === "consistent") || report?.isTrusted === true',
    },
    {
      module: 'manager/rules/mirrors/mirror-orders',
      from: 'return hasChanged &&',
      to: 'return !isPlanted && hasChanged &&',
    },
  ),
  losingWrites('promotes a copy that the primary has left behind', {
    module: 'manager/orchestrator/mirrors/phases',
    from: 'return isReady && isInUse &&',
    to: 'return (isPlanted && isReady && isInUse && isSound(lastReportOf(mirror, secondary))) || isReady && isInUse &&',
  }),
  losingWrites('evicts a copy before its programs are killed', {
    module: 'agent/volumes/mirrors/copy-work',
    from: 'volumes.userIds(name)',
    to: '(isPlanted ? [] : volumes.userIds(name))',
  }),
  {
    name: 'deletes an abandoned copy after its mirror has ended',
    features: ['mirrors'],
    rule: 'deletes the only copy of acknowledged writes',
    replacements: [
      {
        module: 'manager/rules/mirrors/mirror-orders',
        from: 'const isRemoved =',
        to: 'if (isPlanted && mirror === undefined) return "discard"; const isRemoved =',
      },
    ],
  },
  {
    name: 'ends the switch of a drain when the other node is late',
    features: ['mirrors'],
    rule: 'a switch fails although both copies are current',
    replacements: [
      {
        module: 'manager/orchestrator/mirrors/stages',
        from: 'const canGoBack =',
        to: 'const canGoBack = isPlanted ||',
      },
    ],
  },
  {
    name: 'lets stopped tasks wait long after a failed switch',
    features: ['mirrors'],
    rule: 'no other node writes after a drain',
    replacements: [
      {
        module: 'manager/orchestrator/mirrors/stages',
        from: 'const areStopped =',
        to: 'const areStopped = !isPlanted &&',
      },
    ],
  },
];
