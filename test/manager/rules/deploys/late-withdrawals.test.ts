import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { OR_BACK, openApplication } from './application.ts';
import { rollBackService } from './separate-calls.ts';

function fileOf(tag: string, workerTag = tag) {
  const web = { image: `web:${tag}`, deploy: { 'x-blue-green': true } };
  return { services: { web, worker: { image: `worker:${workerTag}` } } };
}

async function afterSwitch(options = {}) {
  const app = openApplication();
  await app.deploy(fileOf('1'));
  const { id, state } = await app.deploy(fileOf('2'), options);
  assert.equal(state, 'succeeded');
  return { app, id };
}

describe('a deploy whose blue-green version is withdrawn after the switch', () => {
  it('is taken back as a whole if it asked for that', async () => {
    const { app, id } = await afterSwitch(OR_BACK);
    app.endTask('web', 'FAILED');
    assert.equal(app.stateOf(id), 'failed');
    assert.equal(app.stateOf(app.view.deploys.get(id)?.rollbackId ?? ''), 'succeeded');
    assert.deepEqual(app.running(), ['web:1', 'worker:1']);
  });

  it('fails, and no rollback returns to it', async () => {
    const { app, id } = await afterSwitch();
    app.endTask('web', 'FAILED');
    assert.equal(app.stateOf(id), 'failed');
    assert.deepEqual(app.running(), ['web:1', 'worker:2']);
    await app.deploy(fileOf('3'));
    assert.equal(app.rollBack().returnsTo, 1);
  });

  it('leaves later changes alone', async () => {
    const { app } = await afterSwitch(OR_BACK);
    await app.deploy(fileOf('2', '3'), OR_BACK);
    app.endTask('web', 'FAILED');
    assert.deepEqual(app.running(), ['web:1', 'worker:3']);
  });

  it('stays if a user has withdrawn that version', async () => {
    const { app, id } = await afterSwitch(OR_BACK);
    rollBackService(app, 'web');
    assert.equal(app.stateOf(id), 'succeeded');
    assert.deepEqual(app.running(), ['web:1', 'worker:2']);
  });
});
