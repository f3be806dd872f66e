import assert from 'node:assert/strict';
import { it } from 'node:test';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { filesOfSpec } from '../../../lib/services/file-versions.ts';
import { previousAfterChange } from '../../../lib/services/previous-version.ts';
import { app } from '../../manager/operations/recovery/old-swarm.ts';

it('the previous version gets a rotated secret, also if a setting has changed during the rotation', () => {
  const service = app('shop', []);
  const specWith = (image: string, version: number, delayMs: number): ServiceSpec => {
    const { task, update } = service.spec;
    const file = { name: 'password', target: 'password', uid: '0', gid: '0', mode: 0o444 };
    const secrets = { items: [{ ...file, id: `password.${version}`, version }] };
    const container = { ...task.container, image, secrets };
    return { ...service.spec, update: { ...update, delayMs }, task: { ...task, container } };
  };
  const rotating = { ...service, previousSpec: specWith('app:1', 2, 0), spec: specWith('app:1', 3, 1_000) };
  const previous = previousAfterChange(rotating, specWith('app:2', 3, 1_000));
  assert.equal(filesOfSpec(previous.task.container, 'secret')[0]?.version, 3);
});
