import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Service, Task } from '../../../lib/domain/objects.ts';
import type { ListTasksRequest } from '../../../proto/messages.ts';
import { node, nodeImage } from '../../manager/api/cluster-samples.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleService, sampleTask } from '../sample-objects.ts';
import { respondWithTasks } from '../task-responses.ts';

const ONCE = sampleService({ restartCondition: 'none', replicas: '2' });
const ended = (slot: number, status: Partial<Task['status']>) =>
  sampleTask(ONCE, slot, { desiredState: 'SHUTDOWN', status });
const DONE = [1, 2].map((slot) => ended(slot, { state: 'COMPLETE', message: 'finished' }));
const BROKEN = ended(2, { state: 'FAILED', error: 'task: non-zero exit (3)' });

/** Returns handlers for a cluster whose service and tasks do not change. */
const clusterOf = (service: Service, tasks: readonly Task[]) => ({
  createService: async () => ({ service, warnings: [] }),
  updateService: async () => ({ service, warnings: [] }),
  getService: async () => service,
  listTasks: async (request: ListTasksRequest) => respondWithTasks(request, service, tasks),
  async *watch() {
    yield { index: 1 };
  },
});

const COMMANDS = [
  'service create --restart-condition none web:1',
  'service create --quiet --restart-condition none web:1',
  'service update --force web',
  'service scale web=2',
  'service rollback --quiet web',
];

describe('waiting for a service whose tasks are not restarted', () => {
  for (const command of COMMANDS) {
    it(`exits with 0 when all tasks have completed: skep ${command}`, async () => {
      await withDaemon({ control: clusterOf(ONCE, DONE) }, async ({ run }) => {
        const { exitCode, stderr } = await run(command.split(' '));
        assert.deepEqual([exitCode, stderr], [0, '']);
      });
    });

    it(`exits with 1 and the error of a failed task: skep ${command}`, async () => {
      const tasks = [DONE[0] ?? BROKEN, BROKEN];
      await withDaemon({ control: clusterOf(ONCE, tasks) }, async ({ run }) => {
        const { exitCode, stderr } = await run(command.split(' '));
        assert.equal(exitCode, 1);
        assert.match(
          stderr,
          /^Error: task web\.2\.\S+ failed, .*restart policy.*: task: non-zero exit \(3\)\n$/,
        );
      });
    });
  }
});

describe('waiting for a service', () => {
  it('exits with 1 if the service is removed', async () => {
    const control = {
      ...clusterOf(sampleService(), []),
      listTasks: async () => ({ tasks: [] }),
      listServices: async () => ({ services: [], statuses: [] }),
    };
    await withDaemon({ control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['service', 'create', '--quiet', 'web:1']);
      assert.equal(exitCode, 1);
      assert.match(stderr, /service web was removed while waiting for its tasks/);
    });
  });

  it('ends for all services after one Ctrl-C', async () => {
    const waiting = sampleTask(sampleService(), 1, {
      status: { state: 'PENDING', message: 'no suitable node' },
    });
    await withDaemon({ control: clusterOf(sampleService(), [waiting]) }, async ({ run }) => {
      const options = {
        onOutput: (stdout: string, interrupt: () => void) => {
          if (stdout.includes('no suitable node')) interrupt();
        },
      };
      const { exitCode, stdout } = await run(['service', 'scale', 'web=1', 'web2=1'], options);
      assert.equal(exitCode, 130);
      assert.equal(stdout.split('continuing in background').length, 2, stdout);
    });
  });

  it('reports the result of each scaled service', async () => {
    const tasks = [DONE[0] ?? BROKEN, BROKEN];
    await withDaemon({ control: clusterOf(ONCE, tasks) }, async ({ run }) => {
      const { exitCode, stderr } = await run(['service', 'scale', '--quiet', 'web=2', 'web2=2']);
      assert.equal(exitCode, 1);
      assert.equal(stderr.split('restart policy').length, 3, stderr);
    });
  });
});

describe('waiting for a service whose image a node has to pull', () => {
  it('ends with a warning if a VOLUME of the image hides a part of a mounted volume', async () => {
    const mounts = [{ kind: 'volume' as const, source: 'nest', target: '/data', readOnly: false }];
    const container = { ...ONCE.spec.task.container, imageId: 'sha256:1', mounts };
    const service = { ...ONCE, spec: { ...ONCE.spec, task: { ...ONCE.spec.task, container } } };
    const images = [{ ...nodeImage('sha256:1'), volumes: ['/data/db'] }];
    const listNodes = async () => ({ nodes: [node('h1', { description: { images } })] });
    await withDaemon({ control: { ...clusterOf(service, DONE), listNodes } }, async ({ run }) => {
      const { stderr } = await run(['service', 'create', 'web:1']);
      assert.match(stderr, /^Warning: web: the files in \/data\/db are not in volume nest/);
    });
  });
});
