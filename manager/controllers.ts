import { decideAllocation } from './allocator/allocation.ts';
import type { Controller } from './control-loop.ts';
import { decideAutoscale } from './orchestrator/autoscale.ts';
import { decideCertificates } from './orchestrator/certificates.ts';
import { decideConstraints } from './orchestrator/constraint-enforcer.ts';
import { decideDeployCommands } from './orchestrator/deploy-commands.ts';
import { decideFiles } from './orchestrator/file-versions.ts';
import { decideGlobal } from './orchestrator/global.ts';
import { decideJobs } from './orchestrator/jobs.ts';
import { decideOrphans, decideReaper, decideRevisions } from './orchestrator/reaper.ts';
import { rebalanceBy } from './orchestrator/rebalance.ts';
import { decideReleases } from './orchestrator/releases.ts';
import { decideReplicated } from './orchestrator/replicated.ts';
import { decideRestart } from './orchestrator/restart.ts';
import { decideSchedules } from './orchestrator/schedules.ts';
import { decideStacks } from './orchestrator/stacks.ts';
import { decideUpdate } from './orchestrator/update.ts';
import { decideBackups } from './orchestrator/volume-backups.ts';
import { decideHolds, decideVolumes } from './orchestrator/volumes.ts';
import { planRebalance } from './scheduler/rebalance-plan.ts';
import { decideScheduling } from './scheduler/scheduling.ts';

/** The leader's controllers in the order of orchestrator/README.md: later ones see the decisions of earlier ones. */
export const CONTROLLERS: readonly Controller[] = [
  { name: 'orphans', decide: decideOrphans },
  { name: 'volumes', decide: decideVolumes },
  { name: 'holds', decide: decideHolds },
  { name: 'backups', decide: decideBackups },
  { name: 'constraints', decide: decideConstraints },
  { name: 'files', decide: decideFiles },
  { name: 'schedules', decide: decideSchedules },
  { name: 'deploy-commands', decide: decideDeployCommands },
  { name: 'releases', decide: decideReleases },
  { name: 'update', decide: decideUpdate },
  { name: 'autoscale', decide: decideAutoscale },
  { name: 'rebalance', decide: rebalanceBy(planRebalance) },
  { name: 'restart', decide: decideRestart },
  { name: 'replicated', decide: decideReplicated },
  { name: 'global', decide: decideGlobal },
  { name: 'jobs', decide: decideJobs },
  { name: 'reaper', decide: decideReaper },
  { name: 'revisions', decide: decideRevisions },
  { name: 'stacks', decide: decideStacks },
  { name: 'certificates', decide: decideCertificates },
  { name: 'allocation', decide: decideAllocation },
  { name: 'scheduling', decide: decideScheduling },
];
