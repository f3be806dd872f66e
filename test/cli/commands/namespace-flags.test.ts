import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applyUpdateFlags, specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import type { Flags } from '../../../cli/flag-values.ts';
import { UsageError } from '../../../cli/usage.ts';
import { validateServiceSpec } from '../../../lib/validation/service-spec.ts';
import { specOf } from './container/sample-containers.ts';

const NOTHING = { environment: {}, files: {} };
const create = (flags: Flags) => specOfCreate('web:1', [], { name: 'web', ...flags }, NOTHING);

function modesOf({ task }: ReturnType<typeof create>) {
  const { pidMode, ipcMode, utsMode, usernsMode } = task.container;
  return [pidMode, ipcMode, utsMode, usernsMode];
}

describe('the flags for namespaces', () => {
  it('set namespaces, keep them in other updates, and reset them', () => {
    const spec = create({ pid: 'host', ipc: 'shareable', uts: 'host', userns: 'host' });
    validateServiceSpec(spec);
    assert.deepEqual(modesOf(spec), ['host', 'shareable', 'host', 'host']);
    const same = applyUpdateFlags(spec, { hostname: '' }, NOTHING);
    assert.deepEqual(modesOf(same), ['host', 'shareable', 'host', 'host']);
    const changed = applyUpdateFlags(spec, { pid: 'private', ipc: 'none', uts: '', userns: '' }, NOTHING);
    assert.deepEqual(modesOf(changed), [undefined, 'none', undefined, undefined]);
    assert.deepEqual(modesOf(create({})), [undefined, undefined, undefined, undefined]);
  });

  it('accept the namespace of another container only for standalone containers', () => {
    const flags: Flags = { pid: 'container:a', ipc: 'container:b' };
    const { pidMode, ipcMode } = specOf(flags).container;
    assert.deepEqual([pidMode, ipcMode], ['container:a', 'container:b']);
    for (const flag of ['pid', 'ipc']) {
      assert.throws(
        () => create({ [flag]: 'container:a' }),
        (error: unknown) => error instanceof UsageError && /cannot be used with services/.test(error.message),
      );
    }
  });

  it('name the flag when they refuse a value', () => {
    for (const [flag, value] of [
      ['pid', 'hosts'],
      ['pid', 'container:'],
      ['ipc', 'shared'],
      ['uts', 'container:a'],
      ['userns', 'remap'],
    ] as const) {
      assert.throws(
        () => specOf({ [flag]: value }),
        (error: unknown) => error instanceof UsageError && error.message.includes(`--${flag}`),
      );
    }
  });
});
