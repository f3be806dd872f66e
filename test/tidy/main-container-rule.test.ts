import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { mainContainerProblems } from './main-container-rule.ts';
import { readSources, repositoryRoot, sourceFile } from './repository.ts';

const root = repositoryRoot();

describe('the main container of a task', () => {
  it('is read only through mainContainerOf', () => {
    assert.deepEqual(mainContainerProblems(root, readSources(root)), []);
  });

  it('is told from other containers by its type', () => {
    const lines = [
      "import type { Service, Sidecar, Task, TaskSpec } from '../lib/domain/objects.ts';",
      'const a = (service?: Service) => service?.spec.task.container; // found',
      'const b = ({ container }: TaskSpec) => container; // found',
      'const c = ({ spec: { container: main } }: Task) => main; // found',
      "const d = (spec: Pick<TaskSpec, 'container'>) => spec['container']; // found",
      'const e = (spec: TaskSpec | Sidecar) => spec.container; // found',
      'const f = (spec: TaskSpec) => ({ ...spec, drainMs: 0 }).container; // found',
      'const g = (sidecar: Sidecar, task: Task) => [sidecar.container, task.status.container];',
      'const h = (spec: TaskSpec, { container }: Sidecar) => ({ ...spec, container });',
      'const i = ({ drainMs, ...container }: TaskSpec) => container;',
    ];
    const found = mainContainerProblems(root, [sourceFile('manager/sample.ts', lines.join('\n'))]);
    assert.deepEqual(
      found.map((text) => lines[Number(text.split(':')[1]) - 1]),
      lines.filter((line) => line.endsWith('// found')),
    );
  });
});
