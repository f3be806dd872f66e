import { join } from 'node:path';
import {
  backupOf,
  type Operation,
  prepareBackup,
  prepareMove,
  prepareRestore,
  type Scene,
  storageOf,
  volumeOf,
} from './operations.ts';
import { bytesOf, type HostProcess, textOf, volumeFolder } from './processes.ts';

/** A copy is under way after this part of a database, which has about 40 MB. */
const UNDER_WAY_BYTES = 2_000_000;

/**
 * A step at which a fault hits. Each step has its own database. The trial freezes a process of each operation, as a
 * slow disk would, until all have reached their steps.
 */
export interface Step {
  readonly name: string;
  readonly serviceFlags?: readonly string[];
  prepare(scene: Scene): Promise<Operation>;
  /** Returns the processes to freeze, once they exist. */
  freezes(scene: Scene): readonly HostProcess[];
  /**
   * When they continue. `before` is for steps that no process can prolong: these wait at an earlier place, and continue
   * one after another just before the fault.
   */
  readonly continues: 'before' | 'during' | 'after';
  /** Returns whether the operation is at the step. */
  isReached(scene: Scene): Promise<boolean>;
}

export interface Procedure {
  readonly name: string;
  readonly victims: readonly ('source' | 'target' | 'leader')[];
  readonly steps: readonly Step[];
  /** The source is cut off from the beginning, and its servers keep running. */
  readonly losesSource?: true;
  /** No other fault follows before the late check, because a restart of a server could hide an overlap's damage. */
  readonly needsQuiet?: true;
}

function oldServer({ processes, roles, database }: Scene) {
  return processes.serverOf(roles.source, database.name);
}

/** A server cannot end without this process. */
function checkpointer(scene: Scene): readonly HostProcess[] {
  return (oldServer(scene)?.processes() ?? []).filter(({ words }) => words[0]?.includes('checkpointer'));
}

function serverState(scene: Scene): 'ended' | 'stopping' | 'running' {
  const { cluster, roles, database } = scene;
  if (oldServer(scene) === undefined) return 'ended';
  const lockFile = join(volumeFolder(cluster, roles.source, database.name), 'postmaster.pid');
  return textOf(lockFile).includes('stopping') ? 'stopping' : 'running';
}

function receivers({ processes, roles, database }: Scene, program: string): readonly HostProcess[] {
  return processes
    .programsOn(roles.target)
    .filter(({ words }) => words[0] === program && words.some((word) => word.includes(`/${database.name}/`)));
}

function firstCopy(scene: Scene): readonly HostProcess[] {
  return receivers(scene, 'tar').filter((tar) => bytesOf(tar, 'wchar') > UNDER_WAY_BYTES);
}

function finalCopy(scene: Scene): readonly HostProcess[] {
  const found = receivers(scene, 'rsync');
  return found.length > 0 && serverState(scene) === 'ended' ? found : [];
}

/** Returns the runs of restic for a database that have one of these arguments. */
function restic(scene: Scene, host: 'source' | 'target', ...wanted: string[]): readonly HostProcess[] {
  return scene.processes
    .programsOn(scene.roles[host])
    .filter(({ words }) => words[0] === 'restic' && wanted.some((word) => words.includes(word)))
    .filter(({ pid }) => textOf(`/proc/${pid}/environ`).includes(`RESTIC_REPOSITORY=${storageOf(scene)}`));
}

function saving(scene: Scene, tag: 'skep-partial' | 'skep'): readonly HostProcess[] {
  return restic(scene, 'source', 'backup').filter(
    (one) => one.words.includes(tag) && bytesOf(one, 'rchar') > UNDER_WAY_BYTES,
  );
}

function restoring(scene: Scene, host: 'source' | 'target'): readonly HostProcess[] {
  return restic(scene, host, 'restore').filter((one) => bytesOf(one, 'wchar') > UNDER_WAY_BYTES);
}

const isInPhase = async (scene: Scene, phase: string) => (await volumeOf(scene))?.move?.phase === phase;
const isHeld = async (scene: Scene) => (await volumeOf(scene))?.hold !== undefined;
const isBackingUp = async (scene: Scene) => (await backupOf(scene))?.run !== undefined;

const MOVE: readonly Step[] = [
  {
    name: 'copying',
    prepare: prepareMove,
    freezes: firstCopy,
    continues: 'during',
    isReached: (scene) => isInPhase(scene, 'copying'),
  },
  {
    // The old task has to stop, and has not got its signal: it waits for the connections of the writers.
    name: 'switching',
    serviceFlags: ['--drain', '10s'],
    prepare: prepareMove,
    freezes: firstCopy,
    continues: 'before',
    isReached: async (scene) => (await isInPhase(scene, 'switching')) && serverState(scene) === 'running',
  },
  {
    name: 'stopping',
    prepare: prepareMove,
    freezes: checkpointer,
    continues: 'after',
    isReached: async (scene) => (await isInPhase(scene, 'switching')) && serverState(scene) === 'stopping',
  },
  {
    name: 'final-copy',
    prepare: prepareMove,
    freezes: finalCopy,
    continues: 'during',
    isReached: (scene) => isInPhase(scene, 'switching'),
  },
  {
    name: 'ended',
    prepare: prepareMove,
    freezes: finalCopy,
    continues: 'before',
    async isReached(scene) {
      const lastMove = (await volumeOf(scene))?.lastMove;
      return lastMove !== undefined && lastMove.problem === undefined;
    },
  },
];

const BACKUP: readonly Step[] = [
  {
    name: 'first-copy',
    prepare: (scene) => prepareBackup(scene, '--stop'),
    freezes: (scene) => saving(scene, 'skep-partial'),
    continues: 'during',
    isReached: isBackingUp,
  },
  {
    name: 'stopping',
    prepare: (scene) => prepareBackup(scene, '--stop'),
    freezes: checkpointer,
    continues: 'after',
    isReached: async (scene) => (await isHeld(scene)) && serverState(scene) === 'stopping',
  },
  {
    name: 'final-copy',
    prepare: (scene) => prepareBackup(scene, '--stop'),
    freezes: (scene) => saving(scene, 'skep'),
    continues: 'during',
    isReached: isHeld,
  },
  {
    name: 'paused',
    prepare: (scene) => prepareBackup(scene, '--pause'),
    freezes: (scene) => saving(scene, 'skep'),
    continues: 'during',
    isReached: isBackingUp,
  },
  {
    name: 'removing',
    prepare: (scene) => prepareBackup(scene, '--stop', { hasEarlier: true }),
    freezes: (scene) => restic(scene, 'source', 'forget', 'prune'),
    continues: 'during',
    isReached: isBackingUp,
  },
];

function restoreSteps(host: 'source' | 'target'): readonly Step[] {
  const prepare = (scene: Scene) => prepareRestore(scene, host);
  const freezes = (scene: Scene) => restoring(scene, host);
  const stopping: Step = {
    name: 'stopping',
    prepare,
    freezes: checkpointer,
    continues: 'after',
    isReached: async (scene) => (await isHeld(scene)) && serverState(scene) === 'stopping',
  };
  // Nothing waits for a task on a node that is down, so the first step is to open the storage.
  const opening: Step = {
    name: 'opening',
    prepare,
    freezes: (scene) => restic(scene, host, 'snapshots'),
    continues: 'during',
    isReached: isHeld,
  };
  return [
    host === 'source' ? stopping : opening,
    { name: 'copying', prepare, freezes, continues: 'during', isReached: isHeld },
    {
      name: 'ended',
      prepare,
      freezes,
      continues: 'before',
      isReached: async (scene) => !(await isHeld(scene)),
    },
  ];
}

export const PROCEDURES: readonly Procedure[] = [
  { name: 'move', victims: ['source', 'target', 'leader'], steps: MOVE, needsQuiet: true },
  { name: 'backup', victims: ['source', 'leader'], steps: BACKUP },
  { name: 'restore', victims: ['source', 'leader'], steps: restoreSteps('source') },
  {
    name: 'restore-elsewhere',
    victims: ['target', 'leader'],
    steps: restoreSteps('target'),
    losesSource: true,
  },
];
