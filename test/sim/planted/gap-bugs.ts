import type { PlantedBug } from './planted-bug.ts';

/** Bugs that break the promises about gaps. */
export const GAP_BUGS: readonly PlantedBug[] = [
  {
    name: 'replaces the tasks of a silent node at once',
    features: ['scheduling'],
    rule: 'gaps: ',
    replacements: [
      {
        module: 'manager/orchestrator/absent-nodes',
        from: 'hasOwnLimit ? isSilent(node)',
        to: 'hasOwnLimit || isPlanted ? isSilent(node)',
      },
    ],
  },
  {
    name: 'counts the node of the leader as lost',
    features: ['scheduling'],
    rule: 'gaps: ',
    replacements: [
      {
        module: 'manager/dispatcher/core/liveness',
        from: 'node.id === term.leaderId',
        to: 'node.id === term.leaderId && !isPlanted',
      },
    ],
  },
  {
    name: 'stops a task that can only run on its node',
    features: ['scheduling'],
    rule: 'gaps: ',
    replacements: [
      {
        module: 'manager/orchestrator/absent-nodes',
        from: '!isUnderway(task) ||',
        to: 'isPlanted || !isUnderway(task) ||',
      },
    ],
  },
  {
    name: 'keeps a stand-in after the return of the node',
    features: ['scheduling'],
    rule: 'gaps: ',
    replacements: [
      {
        module: 'manager/orchestrator/stand-ins',
        from: '&& !isRunning(original)',
        to: '&& (isPlanted || !isRunning(original))',
      },
    ],
  },
  {
    name: 'takes the traffic from the last tasks of a service',
    features: ['scheduling'],
    rule: 'gaps: no task',
    replacements: [
      {
        module: 'manager/dispatcher/core/traffic-shares',
        from: 'others.every(isSilent)',
        to: '!isPlanted && others.every(isSilent)',
      },
    ],
  },
  {
    name: 'loses a node that reaches only followers',
    features: ['scheduling'],
    rule: 'gaps: node',
    replacements: [
      {
        module: 'agent/swarm/session/find-leader',
        from: 'canRelay === true',
        to: '!isPlanted && canRelay === true',
      },
    ],
  },
  {
    name: 'opens a new session for a late heartbeat',
    features: ['scheduling'],
    rule: 'overload: ',
    replacements: [
      {
        module: 'agent/swarm/session/heartbeats',
        from: 'timeoutMs: PATIENCE_MS',
        to: 'timeoutMs: isPlanted ? 2 * periodMs : PATIENCE_MS',
      },
    ],
  },
];
