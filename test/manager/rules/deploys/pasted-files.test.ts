import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { listDeploys } from '../../../../manager/rules/deploys/history.ts';
import { findStackFile } from '../../../../manager/rules/deploys/pasted-files.ts';
import { openApplication } from './application.ts';

const fileWith = (version: number) => ({ services: { web: { image: `web:${version}` } } });
const pasted = (text: string) => ({ pastedFile: { text, variableNames: [] } });

async function deployed() {
  const app = openApplication();
  await app.deploy(fileWith(1), pasted('first text'));
  const stored = () => {
    const { found } = findStackFile(app.view, { name: 'app' });
    return `${found?.file.text}: ${found?.outdatedBecause ?? 'current'}`;
  };
  return { ...app, stored };
}

describe('the stored file of a stack', () => {
  it('follows a change of only its comments, and is not in the history', async () => {
    const app = await deployed();
    await app.deploy(fileWith(1), pasted('second text'));
    assert.equal(app.stored(), 'second text: current');
    assert.doesNotMatch(JSON.stringify(listDeploys(app.view, { of: 'stack', reference: 'app' })), /d text/);
  });

  it('is outdated by a deploy of the command line that changes something', async () => {
    const app = await deployed();
    await app.deploy(fileWith(1));
    assert.equal(app.stored(), 'first text: current');
    await app.deploy(fileWith(2));
    assert.equal(app.stored(), 'first text: deploy 2 came after it');
  });

  it('is the earlier one after a rollback', async () => {
    const app = await deployed();
    await app.deploy(fileWith(2), pasted('second text'));
    app.rollBack();
    assert.match(app.stored(), /^first text: the stack was rolled back to deploy 1/);
  });

  it('does not describe a stack with more services', async () => {
    const app = await deployed();
    await app.deploy({ services: { api: { image: 'web:1' } } }, pasted('api'));
    assert.equal(app.stored(), 'api: it lacks the service app_web');
  });

  it('is refused if it is too large, or its plan is older than the last deploy', async () => {
    const app = await deployed();
    await assert.rejects(app.deploy(fileWith(2), pasted('#'.repeat(70_000))), /larger than 65536 bytes/);
    await assert.rejects(app.deploy(fileWith(2), { ...pasted(''), newest: 0 }), /changed since the plan/);
  });
});
