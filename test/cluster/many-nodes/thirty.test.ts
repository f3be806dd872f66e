import { it } from 'node:test';
import { bringUp, skip } from '../test-cluster.ts';
import { loseLeader, restartDaemons, startTasks } from './events.ts';

it('thirty nodes keep their tasks when the leader loses power, and when all daemons restart', {
  skip,
}, async () => {
  const cluster = await bringUp('thirty', { managers: 3, workers: 27 });
  try {
    await startTasks(cluster);
    await loseLeader(cluster);
    await restartDaemons(cluster);
  } finally {
    await cluster.close();
  }
});
