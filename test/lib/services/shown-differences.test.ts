import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { specOfCreate } from '../../../cli/commands/service/core/service-flags.ts';
import { formatDifferences } from '../../../cli/format/plan.ts';
import type { ServiceSpec } from '../../../lib/domain/objects.ts';
import { shownDifferences } from '../../../lib/services/shown-differences.ts';

const HASHES = ['{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=', '{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M='];

function specOf(password: string, [ann, bob] = HASHES): ServiceSpec {
  const mount = [
    `type=volume,src=cv,dst=/c,volume-opt=type=cifs,"volume-opt=o=username=u,password=${password}"`,
  ];
  const flags = { mount, domain: ['a.example'], domainAuth: [`ann:${ann}`, `bob:${bob}`] };
  return specOfCreate('web:1', [], flags, { environment: {}, files: {} });
}

function asSidecar({ task, ...spec }: ServiceSpec): ServiceSpec {
  const container = { ...task.container, mounts: [] };
  return {
    ...spec,
    task: { ...task, container, sidecars: { items: [{ name: 's', container: task.container, limits: {} }] } },
  };
}

describe('the differences that users see', () => {
  const plain = specOfCreate('web:1', [], {}, { environment: {}, files: {} });
  const [first, second] = [specOf('hunter1'), specOf('hunter2', HASHES.toReversed())];

  it('contain no password and no hash, as a table or as JSON', () => {
    for (const [before, after] of [
      [plain, first],
      [first, plain],
      [first, second],
      [asSidecar(first), asSidecar(second)],
    ]) {
      const differences = shownDifferences(before, after);
      const text = formatDifferences(differences) + JSON.stringify(differences);
      assert.match(text, /username=u/);
      assert.doesNotMatch(text, /hunter|SHA/);
    }
  });

  it('show that a password changes, and whose', () => {
    const text = formatDifferences(
      shownDifferences(first, specOf('hunter2', [HASHES[0], HASHES[0]] as string[])),
    );
    assert.match(text, /password=\*+" .*password=\*+\(new\)/);
    assert.match(text, /Users +bob:\*+ +bob:\*+\(new\)\s*$/m);
  });
});
