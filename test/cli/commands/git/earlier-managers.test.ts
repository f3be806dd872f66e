import assert from 'node:assert/strict';
import { it } from 'node:test';
import { orRollBack } from '../../../../cli/commands/git/refused-push.ts';
import type { Context } from '../../../../cli/context.ts';
import { FOURTH_FORMAT } from '../../../../proto/log-format.ts';
import type { UpdateServiceRequest } from '../../../../proto/messages.ts';
import { CLUSTER, completeUpdates, openApi } from '../../../manager/api/api-store.ts';
import { node, serviceSpec } from '../../../manager/api/cluster-samples.ts';

it('a refused push is taken back by its client while the managers store no deploys', async () => {
  const description = { logFormat: FOURTH_FORMAT };
  const manager = node('m1', { spec: { role: 'manager' }, description });
  const { api, store } = await openApi(manager, ...CLUSTER.filter(({ id }) => id !== manager.id));
  const { service: web } = await api.createService(serviceSpec());
  await completeUpdates(store);
  const control = {
    listNodes: async () => ({ nodes: [...store.view().nodes.values()] }),
    listServices: async () => ({ services: [...store.view().services.values()] }),
    listTasks: async () => ({ tasks: [], progress: [{ serviceId: web.id, outcome: 'settled' }] }),
    listRevisions: api.listRevisions,
    getRevision: api.getRevision,
    updateService: (request: UpdateServiceRequest) => api.updateService(request),
  };
  const lines: string[] = [];
  const write = (text: string) => lines.push(text);
  const terminal = { writeOut: write, writeError: write, nowMs: () => 0, onInterrupt: () => () => undefined };
  const context = { terminal, control: () => control } as unknown as Context;
  const push = { commit: 'a'.repeat(40), requireWanted: () => undefined, isInBranch: async () => true };
  const refused = orRollBack(context, push, async (marked) => {
    const spec = {
      ...web.spec,
      task: { ...web.spec.task, container: { ...web.spec.task.container, env: ['V=2'] } },
    };
    await marked.control().updateService({ reference: web.id, version: 0, rollback: false, spec });
    throw new Error('it crashed');
  });
  await assert.rejects(refused, /it crashed/);
  assert.deepEqual(lines, [
    'Service web returns to its previous version\n',
    'verify: the rollback is complete\n',
  ]);
  assert.deepEqual(store.view().services.get(web.id)?.spec, web.spec);
});
