import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, describe, it } from 'node:test';
import { serviceColumns } from '../../../cli/format/service-list.ts';
import { arrangeTasks, taskColumns } from '../../../cli/format/task-list.ts';
import type { CreateServiceRequest, UpdateServiceRequest } from '../../../proto/messages.ts';
import { makeFolder } from '../../harness/folder.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleService, sampleTask } from '../sample-objects.ts';

const DIGEST = `sha256:${'d'.repeat(64)}`;

function withImage(image: string) {
  const service = sampleService();
  const { spec } = service;
  return {
    ...service,
    spec: { ...spec, task: { ...spec.task, container: { ...spec.task.container, image } } },
  };
}

describe('the image of a service', () => {
  let folder: string;
  before(async () => {
    folder = makeFolder();
    const auth = Buffer.from('bee:secret').toString('base64');
    await writeFile(join(folder, 'config.json'), JSON.stringify({ auths: { 'registry.example': { auth } } }));
  });

  /** Runs the command, and returns its request and standard error. */
  async function requestOf(line: string, image = 'registry.example/web:1') {
    const requests: (CreateServiceRequest | UpdateServiceRequest)[] = [];
    const service = withImage(image);
    const answer = async (request: CreateServiceRequest | UpdateServiceRequest) => {
      requests.push(request);
      return { service, warnings: [] };
    };
    const control = { createService: answer, updateService: answer, getService: async () => service };
    let stderr = '';
    await withDaemon({ control }, async ({ run }) => {
      const environment = { DOCKER_CONFIG: folder };
      const outcome = await run(['service', ...line.split(' ')], { environment });
      assert.equal(outcome.exitCode, 0, outcome.stderr);
      stderr = outcome.stderr;
    });
    const [request] = requests;
    assert.ok(request !== undefined);
    return { request, stderr };
  }

  it('is sent with the login for its registry only with --with-registry-auth', async () => {
    const { request } = await requestOf('create -d --with-registry-auth registry.example/web:1');
    assert.deepEqual(request.registryLogin, {
      server: 'registry.example',
      username: 'bee',
      password: 'secret',
      identityToken: '',
    });
    assert.equal((await requestOf('create -d registry.example/web:1')).request.registryLogin, undefined);
    const updated = await requestOf('update -d --with-registry-auth web');
    assert.equal(updated.request.registryLogin?.username, 'bee');
    assert.equal((await requestOf('update -d --image web:2 web')).request.registryLogin, undefined);
  });

  it('is sent without a login if there is none, with a warning', async () => {
    const { request, stderr } = await requestOf('create -d --with-registry-auth elsewhere.example/web:1');
    assert.equal(request.registryLogin, undefined);
    assert.match(stderr, /the nodes get no credentials for elsewhere\.example, because you are/);
  });

  it('is not resolved with --no-resolve-image', async () => {
    assert.equal((await requestOf('create -d --no-resolve-image web:1')).request.noResolveImage, true);
    assert.notEqual((await requestOf('create -d web:1')).request.noResolveImage, true);
    assert.equal((await requestOf('update -d --no-resolve-image web')).request.noResolveImage, true);
  });

  it('has the policy given by --image-policy', async () => {
    const policyOf = ({ request }: Awaited<ReturnType<typeof requestOf>>) =>
      request.spec?.task.container.imagePolicy;
    assert.equal(policyOf(await requestOf('create -d web:1')), undefined);
    for (const policy of ['track', 'always'])
      assert.equal(policyOf(await requestOf(`create -d --image-policy ${policy} web:1`)), policy);
    assert.equal(policyOf(await requestOf('create -d --image-policy pinned web:1')), undefined);
  });

  it('is listed without its digest, unless full output is requested', () => {
    const service = withImage(`web:1@${DIGEST}`);
    const cell = serviceColumns.find(({ title }) => title === 'IMAGE')?.cell;
    assert.equal(cell?.({ service, status: undefined }), 'web:1');
    const task = { ...sampleTask(service, 1), spec: service.spec.task };
    const [row] = arrangeTasks([task], () => 'n1');
    assert.ok(row !== undefined);
    const shown = (isWhole: boolean) =>
      taskColumns(0, isWhole)
        .find(({ title }) => title === 'IMAGE')
        ?.cell(row);
    assert.equal(shown(false), 'web:1');
    assert.equal(shown(true), `web:1@${DIGEST}`);
  });

  it('is shown with the download progress of a task', () => {
    const service = withImage('web:1');
    const state = (message: string) => {
      const status = { state: 'PREPARING', timestampMs: 0, message } as const;
      const [row] = arrangeTasks([sampleTask(service, 1, { status })], () => 'n1');
      assert.ok(row !== undefined);
      return taskColumns(3_000, false)
        .find(({ title }) => title === 'CURRENT STATE')
        ?.cell(row);
    };
    assert.equal(state('preparing'), 'Preparing 3 seconds ago');
    assert.equal(
      state('pulling web:1: 1 of 2 layers'),
      'Preparing 3 seconds ago (pulling web:1: 1 of 2 layers)',
    );
  });
});
