import { encryptionObstacles, nextStage } from '../../lib/cluster/encryption-progress.ts';
import { managersHave } from '../store/core/manager-formats.ts';
import type { Decide } from '../store/store.ts';

/** Moves the swarm one stage towards `spec.encrypt`, when no node would then send what another one drops. */
export const decideEncryption: Decide = (view) => {
  const { cluster } = view;
  const next = cluster && nextStage(cluster);
  if (cluster === undefined || next === undefined) return { changes: [] };
  const { encryptionStage, ...others } = cluster;
  // The store would leave out the first stage while a new manager has not reported its format.
  if (encryptionStage === undefined && !managersHave(view, 'swarmEncryption')) return { changes: [] };
  const nodes = [...view.nodes.values()];
  const { awaited, unreached } = encryptionObstacles(cluster, nodes);
  const isConfirmed = nodes.some(({ status }) => status.state === 'ready');
  if (!isConfirmed || awaited.length + unreached.length > 0) return { changes: [] };
  return {
    changes: [{ kind: 'put', object: next === 'off' ? others : { ...others, encryptionStage: next } }],
  };
};
