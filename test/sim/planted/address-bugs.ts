import type { PlantedBug } from './planted-bug.ts';

export const ADDRESS_BUGS: readonly PlantedBug[] = [
  {
    name: 'takes an address from its node before another one has it',
    features: ['addresses'],
    rule: 'addresses: ',
    replacements: [
      {
        module: 'manager/rules/addresses/address-status',
        from: ": 'keep'",
        to: ": isPlanted ? 'none' : 'keep'",
      },
    ],
  },
];
