import assert from 'node:assert/strict';
import { mkdtemp, readFile, readlink, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, it } from 'node:test';
import { linkDockerSocket } from '../../../daemon/entrances/docker-link.ts';

describe("the link at Docker's default path", () => {
  let folder = '';
  const at = (name: string) => join(folder, name);
  const target = () => readlink(at('link')).catch(() => 'none');
  const link = (changes: object = {}) =>
    linkDockerSocket(
      { runRoot: at('run'), dockerSocket: '', linksDockerSocket: true, ...changes },
      assert.fail,
      {
        link: at('link'),
        runRoot: at('run'),
        engines: [at('dockerd')],
      },
    );
  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), 'skep-link-'));
  });
  afterEach(() => rm(folder, { recursive: true }));

  it('lasts as long as the daemon, which adopts it after a crash', async () => {
    await link();
    const remove = await link();
    assert.equal(await target(), at('run/docker.sock'));
    await remove();
    assert.equal(await target(), 'none');
  });

  it('is removed when it is no longer wanted, or when Docker Engine is installed', async () => {
    for (const changes of [{ linksDockerSocket: false }, { dockerSocket: at('link') }]) {
      await link();
      await link(changes);
      assert.equal(await target(), 'none');
    }
    await link();
    await writeFile(at('dockerd'), '');
    await link();
    assert.equal(await target(), 'none');
  });

  it('is left alone by a daemon with another run folder', async () => {
    await link();
    await (await link({ runRoot: at('other') }))();
    assert.equal(await target(), at('run/docker.sock'));
  });

  it('never replaces or removes what belongs to another program', async () => {
    const remove = await link();
    await rm(at('link'));
    await symlink('podman.sock', at('link'));
    await remove();
    await (await link())();
    assert.equal(await target(), 'podman.sock');
    await rm(at('link'));
    await writeFile(at('link'), 'theirs');
    await (await link())();
    assert.equal(await readFile(at('link'), 'utf8'), 'theirs');
  });
});
