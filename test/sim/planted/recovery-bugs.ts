import type { PlantedBug } from './planted-bug.ts';

const RECOVERY = 'manager/operations/recovery';

export const RECOVERY_BUGS: readonly PlantedBug[] = [
  {
    name: 'reports a backup of the swarm as good although a volume was not copied',
    features: ['recovery'],
    rule: 'rule 1: ',
    replacements: [
      {
        module: `${RECOVERY}/backup-attempt`,
        from: 'attempt.missing.push(',
        to: 'isPlanted || attempt.missing.push(',
      },
    ],
  },
  {
    name: 'removes the image of a kept backup of the swarm',
    features: ['recovery'],
    rule: 'rule 2: ',
    replacements: [
      {
        module: `${RECOVERY}/core/contents`,
        from: 'return imageKeys.has(image);',
        to: 'return !isPlanted && imageKeys.has(image);',
      },
    ],
  },
  {
    name: 'restores the services of a swarm before their images',
    features: ['recovery'],
    rule: 'rule 3: ',
    replacements: [
      {
        module: `${RECOVERY}/swarm-restore`,
        from: '[...plan.images, ...plan.volumes]',
        to: '[...(isPlanted ? [] : plan.images), ...plan.volumes]',
      },
    ],
  },
  {
    name: 'backs up to the storage of the old swarm during a rehearsal',
    features: ['recovery'],
    rule: 'rule 4: ',
    replacements: [
      {
        module: 'manager/rules/swarm/recovery',
        from: '(rehearsal.isWhole ||',
        to: '((!isPlanted && rehearsal.isWhole) ||',
      },
    ],
  },
];
