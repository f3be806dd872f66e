import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { reportFailedCommands, withOutputOfFailure } from '../../../../cli/commands/service/deploy-output.ts';
import type { Context } from '../../../../cli/context.ts';
import type { Task } from '../../../../lib/domain/objects.ts';
import type { LogsRequest } from '../../../../proto/messages.ts';
import { service, task } from '../../../manager/api/cluster-samples.ts';

describe('a failed deploy', () => {
  for (const [kind, lines, expected] of [
    ['the output', [{ data: Buffer.from('no database\n') }], /^Output of .*\.t1:\n {2}\| no database\n$/],
    ['the silence', [], /^Output of .*\.t1:\n {2}it printed nothing\n$/],
    ['the absent node', [], /\n {2}its output is not available: node h3 is down\n$/],
  ] as const) {
    it(`reports ${kind} of a task that failed after the last check`, async () => {
      const output: string[] = [];
      let tasks: readonly Task[] = [];
      const control = {
        listTasks: async () => ({ tasks }),
        async *logs() {
          yield { lines, warning: kind === 'the absent node' ? 'node h3 is down' : '' };
        },
      };
      const terminal = { nowMs: () => 0, writeError: (text: string) => output.push(text) };
      const context = { terminal, control: () => control } as unknown as Context;
      const deploy = withOutputOfFailure(context, service('web'), async (check) => {
        await check('web');
        tasks = [task('t1', 'web', 'FAILED')];
        throw new Error('service update rolled back');
      });
      await assert.rejects(deploy, /rolled back/);
      assert.match(output.join(''), expected);
    });
  }
});

it('a failed command shows the output of its own task, not that of a later one', async () => {
  const output: string[] = [];
  const control = {
    listTasks: async () => ({ tasks: [task('later', 'job', 'SHUTDOWN'), task('first', 'job', 'COMPLETE')] }),
    async *logs({ selector }: LogsRequest) {
      yield {
        lines: selector.taskIds.includes('first') ? [{ data: Buffer.from('half done') }] : [],
        warning: '',
      };
    },
  };
  const terminal = { writeError: (text: string) => output.push(text) };
  const result = {
    command: 'before',
    endedAtMs: 0,
    problem: 'its node h1 is down',
    taskId: 'first',
  } as const;
  await reportFailedCommands({ terminal, control: () => control } as unknown as Context, [
    { ...service('web'), deployment: { phase: 'failed', jobId: 'job', result } },
  ]);
  assert.match(output.join(''), /\| half done\n$/);
});
