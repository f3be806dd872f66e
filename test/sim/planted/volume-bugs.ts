import type { PlantedBug } from './planted-bug.ts';

const CONTENT = 'agent/volumes/volume-content';
const NEW_NODE = 'const nodeId = newNodeOf(view, volume, tasksOf);';

/** Bugs that lose the data of volumes. Earlier versions had each of them. */
export const VOLUME_BUGS: readonly PlantedBug[] = [
  {
    name: 'starts a task on a volume that a stopping container still has',
    features: ['volumes'],
    rule: 'rule 1: ',
    replacements: [
      {
        module: 'agent/swarm/worker/check-volumes',
        from: 'context.volumes.stoppingUsers(name)',
        to: 'isPlanted ? [] : context.volumes.stoppingUsers(name)',
      },
    ],
  },
  {
    name: 'rebalances a replica beside its predecessor on the same path',
    features: ['scheduling'],
    rule: 'is a second writer',
    replacements: [
      {
        module: 'manager/scheduler/rebalance-plan',
        from: '!writesDataOfSlot(view, task)',
        to: '(isPlanted || !writesDataOfSlot(view, task))',
      },
    ],
  },
  {
    name: 'creates an empty volume after its node was removed',
    features: ['volumes'],
    rule: 'rule 2: ',
    replacements: [
      {
        module: 'manager/orchestrator/volumes',
        from: NEW_NODE,
        to: `if (isPlanted && volume.nodeId !== '' && !view.nodes.has(volume.nodeId)) { put(pass, newVolume(nowMs, volume.spec)); continue; } ${NEW_NODE}`,
      },
    ],
  },
  {
    name: 'places a slot without regard to its volume',
    features: ['volumes'],
    rule: 'rule 2: ',
    replacements: [
      {
        module: 'manager/rules/volumes/volume-places',
        from: 'volume.bindsSlots === true',
        to: '!isPlanted && volume.bindsSlots === true',
      },
    ],
  },
  {
    name: 'gives a node an empty folder in place of its own',
    features: ['volumes'],
    rule: 'rule 2: ',
    replacements: [
      {
        module: 'manager/rules/volumes/volume-data-rules',
        from: 'claimRefusal(view, volume, nodeId, identity);',
        to: 'isPlanted && volume.isOfNode ? undefined : claimRefusal(view, volume, nodeId, identity);',
      },
    ],
  },
  {
    name: 'lets the backups of a new volume push out those of an earlier one',
    features: ['volumes'],
    rule: 'rule 4: ',
    replacements: [
      {
        module: 'agent/volumes/backup/core/stored-backups',
        from: 'const others = ownBackups(snapshots, current)',
        to: 'const others = (isPlanted ? backupsAmong(snapshots) : ownBackups(snapshots, current))',
      },
    ],
  },
  {
    name: 'backs up the mount point of storage that is not mounted',
    features: ['volumes'],
    rule: 'rule 4: ',
    replacements: [
      {
        module: CONTENT,
        from: 'await table.storage.mount(find(table, name));',
        to: 'if (!isPlanted) await table.storage.mount(find(table, name));',
      },
    ],
  },
  {
    name: 'restores a backup below the mount of other storage',
    features: ['volumes'],
    rule: 'rule 4: ',
    replacements: [
      { module: CONTENT, from: 'if (hasStorage(record))', to: 'if (!isPlanted && hasStorage(record))' },
      {
        module: 'agent/volumes/backup/restore-volume',
        from: 'if (hasStorage(volumes.inspect(volume)))',
        to: 'if (!isPlanted && hasStorage(volumes.inspect(volume)))',
      },
      {
        module: 'manager/operations/volumes/restore-control',
        from: 'if (isOnStorage(node, name))',
        to: 'if (!isPlanted && isOnStorage(node, name))',
      },
    ],
  },
  {
    name: 'prunes the volume of a service without tasks',
    features: ['volumes'],
    rule: 'rule 3: ',
    replacements: [
      {
        module: 'agent/volumes/volume-store',
        from: 'await isKept?.(volume)',
        to: '!isPlanted && await isKept?.(volume)',
      },
    ],
  },
  {
    name: 'removes the data of a volume instead of a leftover with its name',
    features: ['volumes'],
    rule: 'rule 3: ',
    replacements: [
      {
        module: 'manager/rules/volumes/volume-data-rules',
        from: 'if (nodes.length < 2)',
        to: 'if (isPlanted && owner !== undefined) return owner; if (nodes.length < 2)',
      },
    ],
  },
];
