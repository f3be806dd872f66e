import type { PlantedBug } from './planted-bug.ts';

const module = 'lib/cluster/encryption-progress';

/** Bugs that lose packets while encryption is switched. */
export const ENCRYPTION_BUGS: readonly PlantedBug[] = [
  {
    name: 'changes the stage of encryption without the nodes that are only disconnected',
    features: ['encryption'],
    rule: 'encryption: ',
    replacements: [
      { module, from: "return 'disconnected'", to: "return isPlanted ? undefined : 'disconnected'" },
    ],
  },
  {
    name: 'uses encryption between nodes that have no handshake',
    features: ['encryption'],
    rule: 'encryption: ',
    replacements: [{ module, from: "stage === 'accepted'", to: "stage === 'accepted' && !isPlanted" }],
  },
];
