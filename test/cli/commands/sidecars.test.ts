import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { registryOptions } from '../../../cli/commands/service/registry-flags.ts';
import { withImages } from '../../../cli/commands/stack/build-images.ts';
import { requireNoFolders, stackRequest } from '../../../cli/commands/stack/deploy.ts';
import { moveService } from '../../../cli/commands/volume/move.ts';
import type { Context } from '../../../cli/context.ts';
import { desired } from '../../stack/reading.ts';

function stackOf(text: string) {
  const { result } = desired(text);
  assert.ok(result);
  return result;
}

describe('commands for a service with sidecars', () => {
  it('send the login that a sidecar needs, and warn if the service needs two', async (test) => {
    const folder = await mkdtemp(join(tmpdir(), 'skep-logins-'));
    test.after(() => rm(folder, { recursive: true }));
    const login = { auth: Buffer.from('ann:secret').toString('base64') };
    await writeFile(
      join(folder, 'config.json'),
      JSON.stringify({ auths: { 'a.test': login, 'b.test': login } }),
    );
    const stack = stackOf(`
services:
  public: {image: c.test/web, x-sidecars: {proxy: {image: b.test/proxy}}}
  same: {image: b.test/web, x-sidecars: {proxy: {image: b.test/proxy}}}
  built: {image: a.test/web, build: ., x-sidecars: {proxy: {image: b.test/proxy}}}
  two: {image: a.test/web, x-sidecars: {proxy: {image: b.test/proxy}}}
`);
    const warnings: string[] = [];
    const terminal = {
      environment: { DOCKER_CONFIG: folder, HOME: folder },
      writeError: (text: string) => void warnings.push(text),
    };
    const built = withImages(stack, new Map([['shop_built', 'id']]));
    const { services } = await stackRequest({ terminal }, { withRegistryAuth: true }, built);
    assert.deepEqual(
      Object.fromEntries(services.map(({ spec, registryLogin }) => [spec.name, registryLogin?.server])),
      { shop_public: 'b.test', shop_same: 'b.test', shop_built: 'b.test', shop_two: 'a.test' },
    );
    assert.equal(warnings.length, 2);
    assert.match(warnings[1] ?? '', /no credentials for b\.test with shop_two/);
    const [first] = services;
    assert.ok(first);
    const ofUpdate = await registryOptions({ terminal }, { withRegistryAuth: true }, first.spec);
    assert.equal(ofUpdate.registryLogin?.server, 'b.test');
  });

  it('refuse a mount from a git checkout', () => {
    const stack = stackOf(
      'services: {web: {image: a, x-sidecars: {proxy: {image: b, volumes: ["./conf:/conf"]}}}}',
    );
    assert.throws(() => requireNoFolders('/project', stack), /shop_web mounts conf of the repository/);
  });

  it('move a volume that only a sidecar mounts', async () => {
    const { services } = stackOf(`
services: {web: {image: a, x-sidecars: {proxy: {image: b, volumes: ['data:/data']}}}}
volumes: {data: {}}
`);
    const moves: unknown[] = [];
    const control = {
      getService: async () => services[0],
      listClusterVolumes: async () => ({ volumes: [{ name: 'shop_data', users: [] }] }),
      listNodes: async () => ({ nodes: [] }),
      listServices: async () => ({ services: [] }),
      moveVolume: async (request: unknown) => moves.push(request),
    };
    const context = { control: () => control, terminal: { writeOut: () => undefined } } as unknown as Context;
    await moveService(context, 'shop_web', 'n2', { detach: true });
    assert.deepEqual(moves, [{ name: 'shop_data', toNode: 'n2', fromNode: '' }]);
  });
});
