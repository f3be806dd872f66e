import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyChanges } from '../../../agent/images/dockerfile/config-change.ts';
import { EMPTY_IMAGE_CONFIG } from '../../../agent/images/store/image-config.ts';
import { configInstructions } from '../../../docker-api/endpoints/container-file-routes.ts';
import { fieldsOf } from '../../../docker-api/json/fields.ts';

const OLD = {
  ...EMPTY_IMAGE_CONFIG,
  entrypoint: ['/old'],
  cmd: ['arguments'],
  env: ['A=1', 'B=2'],
  user: 'bee',
};

describe('the configuration in the body of a commit', () => {
  const changed = (body: object) => applyChanges(OLD, configInstructions(fieldsOf(body)));

  it('replaces only the given fields', () => {
    assert.deepEqual(changed({}), OLD);
    assert.deepEqual(changed({ Cmd: ['new', 'words'] }), { ...OLD, cmd: ['new', 'words'] });
    assert.deepEqual(changed({ Entrypoint: ['/new'] }), { ...OLD, entrypoint: ['/new'], cmd: [] });
    const { env, labels, user, workingDir, exposedPorts, volumes, health } = changed({
      Env: ['B=a "quoted" \\ $word\nand line', 'C='],
      Labels: { 'org.a': 'b c' },
      User: '7',
      WorkingDir: '/srv/$a b',
      ExposedPorts: { '80/tcp': {} },
      Volumes: { '/data': {} },
      Healthcheck: { Test: ['CMD', 'true'], Interval: 5_000_000_000 },
    });
    assert.deepEqual(env, ['A=1', 'B=a "quoted" \\ $word\nand line', 'C=']);
    assert.deepEqual([labels, user, workingDir], [{ 'org.a': 'b c' }, '7', '/srv/$a b']);
    assert.deepEqual([exposedPorts, volumes], [['80/tcp'], ['/data']]);
    assert.deepEqual([health?.test, health?.intervalMs], [['CMD', 'true'], 5_000]);
  });
});
