import type { PlantedBug } from './planted-bug.ts';

/** Bugs in the result of a command, and on the way back from a version. Version 0.4.0 had each of them. */
export const DEPLOY_BUGS: readonly PlantedBug[] = [
  {
    name: 'prunes the network that a rollback needs',
    features: ['stacks'],
    rule: 'undo: ',
    replacements: [
      {
        module: 'lib/services/references',
        from: 'isChanging || isOnTrial(service)',
        to: '(isPlanted ? isReleasing(service) : isChanging || isOnTrial(service))',
      },
    ],
  },
  {
    name: 'rolls back onto a domain that another service has taken',
    features: ['stacks'],
    rule: 'traffic: ',
    replacements: [
      {
        module: 'manager/rules/versions/held-claims',
        from: 'mayRollBack(other)',
        to: '!isPlanted && mayRollBack(other)',
      },
      {
        module: 'manager/rules/versions/held-claims',
        from: 'if (addresses.length + ports.length === 0',
        to: 'if (isPlanted || addresses.length + ports.length === 0',
      },
      {
        module: 'manager/rules/check/check-write',
        from: 'requirement.writers.includes(options.writer)',
        to: "!(isPlanted && options.writer === 'leader') && requirement.writers.includes(options.writer)",
      },
    ],
  },
  {
    name: 'reports the promotion of a withdrawn version as a success',
    features: ['releases'],
    rule: 'success: ',
    replacements: [
      {
        module: 'cli/commands/service/update',
        from: 'isReplaced ? !hasAllTraffic(promoted)',
        to: 'isPlanted ? false : isReplaced ? !hasAllTraffic(promoted)',
      },
      { module: 'cli/commands/service/update', from: '&& isLast)', to: '&& isLast && !isPlanted)' },
    ],
  },
  {
    name: 'removes a site without waiting for the nodes',
    features: ['stacks'],
    rule: 'success: ',
    replacements: [
      {
        module: 'manager/rules/web/route-warnings',
        from: 'return change.objectKind ===',
        to: 'return !isPlanted && change.objectKind ===',
      },
    ],
  },
  {
    name: 'opens a protected path when its service is removed',
    features: ['protection'],
    rule: 'protection: ',
    replacements: [
      {
        module: 'manager/rules/web/closed-path-rules',
        from: "!managersHave(view, 'closedPaths')",
        to: "(isPlanted || !managersHave(view, 'closedPaths'))",
      },
    ],
  },
  {
    name: 'brings back an old password with a rollback',
    features: ['protection'],
    rule: 'protection: ',
    replacements: [
      {
        module: 'manager/rules/web/rollback-access',
        from: 'if (!isWebService(earlier)',
        to: 'if (isPlanted || !isWebService(earlier)',
      },
      {
        module: 'manager/rules/web/rollback-access',
        from: 'if (reason === undefined)',
        to: 'if (isPlanted || reason === undefined)',
      },
    ],
  },
  {
    name: 'calls a deploy a success while its migration still runs',
    features: ['migrations'],
    rule: 'success: ',
    replacements: [
      {
        module: 'manager/rules/deploys/standing',
        from: 'const mayComplete =',
        to: 'const mayComplete = !isPlanted &&',
      },
    ],
  },
  {
    name: 'turns a failed deploy green when it is repeated',
    features: ['migrations'],
    rule: 'success: ',
    replacements: [
      {
        module: 'manager/rules/stacks/stack-services',
        from: "return progress?.outcome === 'failed'",
        to: "return !isPlanted && progress?.outcome === 'failed'",
      },
      {
        module: 'manager/rules/deploys/standing',
        from: "if (outcome === 'failed')",
        to: "if (outcome === 'failed' && !(isPlanted && part.change === 'unchanged'))",
      },
    ],
  },
  {
    name: 'starts new code before the migration of its stack',
    features: ['migrations'],
    rule: 'order: ',
    replacements: [
      {
        module: 'manager/rules/deploys/order',
        from: 'awaited.length > 0',
        to: '!isPlanted && awaited.length > 0',
      },
    ],
  },
  {
    name: 'lets an old version wait for a later migration',
    features: ['migrations'],
    rule: 'restart: ',
    replacements: [
      {
        module: 'lib/services/dependencies',
        from: 'if (hasItsRuns &&',
        to: 'if (!isPlanted && hasItsRuns &&',
      },
    ],
  },
  {
    name: 'repeats a migration with a rollback',
    features: ['migrations'],
    rule: 'once: ',
    replacements: [
      {
        module: 'manager/orchestrator/job-results',
        from: 'if (result === undefined',
        to: 'if (isPlanted || result === undefined',
      },
    ],
  },
  {
    name: 'rolls a service back to the version of a refused push',
    features: ['migrations'],
    rule: 'undo: ',
    replacements: [
      {
        module: 'manager/rules/deploys/undo',
        from: 'return hasFailed ? asFailed',
        to: 'return hasFailed && !isPlanted ? asFailed',
      },
    ],
  },
  {
    name: 'passes a version that no leader has watched',
    features: ['edits'],
    rule: 'way back: ',
    replacements: [
      {
        module: 'manager/orchestrator/rollout/update',
        from: 'const missing = isMonitored ?',
        to: 'const missing = isMonitored && !isPlanted ?',
      },
    ],
  },
  {
    name: 'passes a version whose requests no node has reported',
    features: ['edits'],
    rule: 'way back: ',
    replacements: [
      {
        module: 'manager/orchestrator/rollout/interruptions',
        from: 'if (unheard.length === 0)',
        to: 'if (isPlanted || unheard.length === 0)',
      },
    ],
  },
  {
    name: 'passes a version without the reports of a slow node',
    features: ['edits'],
    rule: 'way back: ',
    replacements: [
      {
        module: 'manager/orchestrator/rollout/interruptions',
        from: '.filter(countsRequests)',
        to: '.filter((node) => countsRequests(node) && !(isPlanted && window?.silentNodes.includes(node.id)))',
      },
    ],
  },
  {
    name: 'starts a renamed writer on a path that the old one still has',
    features: ['edits'],
    rule: 'one writer: ',
    replacements: [
      {
        module: 'agent/swarm/worker/check-volumes',
        from: 'if (path === undefined',
        to: 'if (isPlanted || path === undefined',
      },
    ],
  },
  {
    name: 'runs a renamed writer with another command twice',
    features: ['edits'],
    rule: 'one writer: ',
    replacements: [
      {
        module: 'manager/rules/volumes/second-writers',
        from: 'return deployed.some(',
        to: 'return !isPlanted && deployed.some(',
      },
    ],
  },
];
