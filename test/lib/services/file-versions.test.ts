import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { FileReference, TaskSpec } from '../../../lib/domain/objects.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { blankServiceSpec, blankTaskSpec } from '../../../lib/services/blank-service.ts';
import { fileIdOf, isSameTaskSpec, versionId } from '../../../lib/services/file-versions.ts';
import { previousAfterChange } from '../../../lib/services/previous-version.ts';
import { service } from '../../manager/api/cluster-samples.ts';

function withKey(changes: Partial<FileReference> = {}): TaskSpec {
  const spec = blankTaskSpec('web:1');
  const file = { id: 'f', name: 'key', target: 'key', uid: '0', gid: '0', mode: 0o444, ...changes };
  return { ...spec, container: { ...spec.container, secrets: { items: [file] } } };
}

const SECOND = { id: 'f.2', version: 2 };

describe('a task whose service has a new version of a secret', () => {
  for (const [what, wanted, isJob, isSame] of [
    ['is replaced', withKey(SECOND), false, false],
    ['is kept if its service specifies this', withKey({ ...SECOND, onChange: 'none' }), false, true],
    [
      'is kept if its program gets a signal',
      withKey({ ...SECOND, onChange: 'signal', signal: 'HUP' }),
      false,
      true,
    ],
    ['is kept if it belongs to a job', withKey(SECOND), true, true],
    ['is replaced if the secret is another one', withKey({ id: 'g', onChange: 'none' }), false, false],
    ['is replaced for a new target', withKey({ ...SECOND, onChange: 'none', target: 'x' }), false, false],
    ['is kept for the same version by number', withKey({ version: 1, fixed: true }), false, true],
    ['is replaced without the secret', blankTaskSpec('web:1'), false, false],
  ] as const) {
    it(what, () => assert.equal(isSameTaskSpec(withKey(), wanted, isJob), isSame));
  }

  it('is otherwise compared like plain data', async () => {
    const specs = fc.record({
      drainMs: fc.constantFrom(0, 1),
      forceUpdate: fc.constantFrom(0, 1),
      image: fc.constantFrom('web:1', 'web:2'),
    });
    const spec = (
      { image, ...rest }: { image: string; drainMs: number; forceUpdate: number },
      base: TaskSpec,
    ) => ({
      ...{ ...base, ...rest },
      container: { ...base.container, image },
    });
    await fc.assert(
      fc.property(specs, specs, fc.constantFrom(withKey(), blankTaskSpec('web:1')), (left, right, base) => {
        const [one, other] = [spec(left, base), spec(right, base)];
        assert.equal(isSameTaskSpec(one, other), isSameData(one, other));
      }),
      { seed: 7, numRuns: 50 },
    );
  });
});

it('The id of a version contains the id of its file', () => {
  for (const number of [1, 2, 30]) assert.equal(fileIdOf(versionId('abc', number)), 'abc');
  assert.equal(versionId('abc', 1), 'abc');
});

it('an update that interrupts new contents goes back to the new secret, and to the old config', () => {
  const specOf = (image: string, secret: Partial<FileReference>, config: Partial<FileReference>) => {
    const task = withKey(secret);
    const { secrets: configs = { items: [] } } = withKey(config).container;
    const blank = blankServiceSpec('web', { kind: 'replicated', replicas: 1 }, image);
    return { ...blank, task: { ...task, container: { ...task.container, image, configs } } };
  };
  const rotating = {
    ...service('web', {}),
    previousSpec: specOf('web:1', {}, {}),
    spec: specOf('web:1', SECOND, SECOND),
  };
  assert.deepEqual(
    previousAfterChange(rotating, specOf('web:2', SECOND, SECOND)),
    specOf('web:1', SECOND, {}),
  );
});
