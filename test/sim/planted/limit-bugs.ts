import type { PlantedBug } from './planted-bug.ts';

/** Bugs with which one stack takes what belongs to another. */
export const LIMIT_BUGS: readonly PlantedBug[] = [
  {
    name: 'places tasks for which their stack has no room',
    features: ['limits'],
    rule: 'limits: ',
    replacements: [
      {
        module: 'manager/rules/limits/ledger',
        from: 'isReturn || restored ? limitsOfReturn : usual',
        to: 'isPlanted ? {} : isReturn || restored ? limitsOfReturn : usual',
      },
    ],
  },
  {
    name: 'starts containers without the default limits of their stack',
    features: ['limits'],
    rule: 'starts without one',
    replacements: [
      {
        module: 'manager/dispatcher/core/assignment-set',
        from: 'withDefaultLimits(task)',
        to: 'isPlanted ? task : withDefaultLimits(task)',
      },
    ],
  },
  {
    name: 'keeps a replacement waiting for a lowered limit',
    features: ['limits'],
    rule: 'the replacement of',
    replacements: [
      {
        module: 'lib/services/stack-limits',
        from: 'Math.max(before[measure],',
        to: 'Math.max(isPlanted ? 0 : before[measure],',
      },
    ],
  },
  {
    name: 'shows a deployer the volumes of other stacks',
    features: ['limits'],
    rule: 'neighbours: ',
    replacements: [
      {
        module: 'manager/access/core/visible',
        from: '.filter(seesVolume)',
        to: '.filter((name) => isPlanted || seesVolume(name))',
      },
    ],
  },
  {
    name: 'leads a short name to another stack',
    features: ['limits'],
    rule: 'neighbours: ',
    replacements: [
      {
        module: 'agent/network/dns/core/answers',
        from: 'home.serviceIds.has(id)',
        to: 'isPlanted || home.serviceIds.has(id)',
      },
    ],
  },
];
