import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { request } from 'node:http';
import { describe, it } from 'node:test';
import { startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { eventually } from '../harness/eventually.ts';
import { ask, textByStream } from './docker-client.ts';

const skip = process.getuid?.() === 0 ? false : 'needs root';

describe("settings of containers in Docker's API", { skip }, () => {
  const node = duringSuite(startLocalNode);

  const get = (path: string) => ask(node.dockerSocket, 'GET', path);
  const post = (path: string, body?: unknown) => ask(node.dockerSocket, 'POST', path, body);
  const inspect = async (id: string) => JSON.parse((await get(`/containers/${id}/json`)).text);
  const shell = (command: string) => ({ Cmd: ['sh', '-c', command] });

  async function create(body: object, name = ''): Promise<string> {
    const created = await post(`/containers/create?name=${name}`, { Image: 'box', ...body });
    assert.equal(created.status, 201, created.text);
    return JSON.parse(created.text).Id;
  }

  async function start(id: string): Promise<string> {
    const started = await post(`/containers/${id}/start`);
    assert.equal(started.status, 204, started.text);
    return id;
  }

  async function logs(id: string, query = ''): Promise<string> {
    return textByStream((await get(`/containers/${id}/logs?stdout=1&${query}`)).text)[1] ?? '';
  }

  async function outputOf(id: string, query = ''): Promise<string> {
    await post(`/containers/${await start(id)}/wait`);
    return logs(id, query);
  }

  function upload(path: string, archive: Uint8Array): Promise<number | undefined> {
    return new Promise((resolve, reject) => {
      request({ socketPath: node.dockerSocket, method: 'PUT', path, agent: false }, (answer) =>
        resolve(answer.resume().statusCode),
      )
        .on('error', reject)
        .end(archive);
    });
  }

  it('takes the text "0" as a value', async () => {
    const id = await create({
      ...shell('hostname; grep Cpus_allowed_list /proc/self/status'),
      ...{ User: '0', Hostname: '0', HostConfig: { CpusetCpus: '0', CpusetMems: '0' } },
    });
    const { Config, HostConfig } = await inspect(id);
    assert.deepEqual([Config.User, HostConfig.CpusetCpus, HostConfig.CpusetMems], ['0', '0', '0']);
    assert.equal(await outputOf(id), '0\nCpus_allowed_list:\t0\n');
  });

  it('warns that options of an endpoint have no effect', async () => {
    const EndpointsConfig = { bridge: { DriverOpts: { 'com.docker.network.endpoint.ifname': 'foo' } } };
    const { text } = await post('/containers/create', {
      Image: 'box',
      ...shell('true'),
      NetworkingConfig: { EndpointsConfig },
    });
    assert.match(JSON.parse(text).Warnings.join(), /endpoint\.ifname" for network bridge has no effect/);
  });

  it('warns that labels of a mount have no effect', async () => {
    const Mounts = [{ Type: 'volume', Target: '/v', VolumeOptions: { Labels: { keep: '' } } }];
    const { text } = await post('/containers/create', {
      Image: 'box',
      ...shell('true'),
      HostConfig: { Mounts },
    });
    assert.match(JSON.parse(text).Warnings.join(), /VolumeOptions\.Labels: no effect/);
  });

  it('creates the working directory in a read-only root', async () => {
    const body = {
      ...shell('pwd; touch x 2>&1'),
      WorkingDir: '/new/er',
      HostConfig: { ReadonlyRootfs: true },
    };
    assert.match(await outputOf(await create(body)), /^\/new\/er\n.*Read-only file system/);
  });

  it('copyUIDGID keeps the owners of the archive, unless the container has a user', async () => {
    const archive = execFileSync('tar', ['-C', '/etc', '--owner=1234', '--group=1235', '-hc', 'passwd']);
    for (const [User, owner] of [
      ['', '1234:1235\n'],
      ['77:78', '77:78\n'],
    ]) {
      const id = await create({ User, ...shell('stat -c %u:%g /passwd') });
      assert.equal(await upload(`/containers/${id}/archive?path=/&copyUIDGID=1`, archive), 200);
      assert.equal(await outputOf(id), owner);
    }
  });

  it('a followed log ends with its run, while that of skep goes on', async () => {
    const program = 'echo x >>/n; echo run $(wc -l </n); until rm /end 2>/dev/null; do sleep 0.02; done';
    const id = await start(
      await create({ ...shell(program), HostConfig: { RestartPolicy: { Name: 'always' } } }),
    );
    const ofSkep = node.containers().logs({ reference: id, follow: true, tail: -1 });
    let text = '';
    const reading = (async () => {
      for await (const { lines } of ofSkep) text += lines.map(({ data }) => Buffer.from(data)).join('');
    })();
    let received = '';
    const ended = new Promise((resolve) => {
      const path = `/containers/${id}/logs?stdout=1&follow=1`;
      request({ socketPath: node.dockerSocket, path, agent: false }, (answer) =>
        answer.on('data', (piece) => (received += piece.toString('latin1'))).on('end', resolve),
      ).end();
    });
    await eventually('the first line', () => (received !== '' && text !== '') || undefined);
    const exec = await post(`/containers/${id}/exec`, { Cmd: ['touch', '/end'] });
    await post(`/exec/${JSON.parse(exec.text).Id}/start`, { Detach: true });
    await ended;
    assert.equal(textByStream(received)[1], 'run 1\n');
    await eventually('the second run', () => text === 'run 1\nrun 2\n' || undefined);
    await post(`/containers/${id}/kill`);
    await reading;
  });

  it('exposed ports are shown, listed, found and committed', async () => {
    const id = await start(
      await create({ ...shell('sleep 100'), ExposedPorts: { 9100: {}, '53-54/udp': {} } }),
    );
    const all = ['53/udp', '54/udp', '7070/tcp', '9100/tcp'];
    const { Config, NetworkSettings } = await inspect(id);
    assert.deepEqual(Object.keys(Config.ExposedPorts).sort(), all);
    assert.deepEqual(NetworkSettings.Ports, Object.fromEntries(all.map((port) => [port, null])));
    for (const port of all) {
      const found = JSON.parse((await get(`/containers/json?filters={"expose":["${port}"]}`)).text);
      assert.equal(found.find(({ Id }: { Id: string }) => Id === id)?.Ports.length, all.length, port);
    }
    assert.deepEqual(JSON.parse((await get('/containers/json?filters={"expose":["53"]}')).text), []);
    const image = JSON.parse((await post(`/commit?container=${id}`, {})).text).Id;
    const committed = JSON.parse((await get(`/images/${image}/json`)).text);
    assert.deepEqual(Object.keys(committed.Config.ExposedPorts).sort(), all);
  });

  it('empty lists of system paths remove the protection, also from a copy of the container', async () => {
    const command = shell('grep -c " /proc/" /proc/mounts');
    const open = await create({ ...command, HostConfig: { MaskedPaths: [], ReadonlyPaths: [] } });
    assert.equal(await outputOf(open), '0\n');
    assert.equal(
      await outputOf(await create({ ...command, HostConfig: (await inspect(open)).HostConfig })),
      '0\n',
    );
    const usual = await create({ ...command, HostConfig: { MaskedPaths: null } });
    assert.notEqual(await outputOf(usual), '0\n');
    const unmasked = await create({
      ...shell('grep -c " /proc/sys " /proc/mounts'),
      HostConfig: { MaskedPaths: [] },
    });
    assert.equal(await outputOf(unmasked), '1\n');
  });

  it('log options select the details of a log, and those without effect get a warning', async () => {
    const Config = {
      tag: '{{.Name}}',
      labels: 'a',
      'env-regex': '^B',
      mode: 'non-blocking',
      compress: 'true',
    };
    const body = { ...shell('echo hi'), Labels: { a: 'x,y', b: '2' }, Env: ['BEE=1', 'C=2'] };
    const HostConfig = { LogConfig: { Config } };
    const { Id, Warnings } = JSON.parse(
      (await post('/containers/create?name=tagged', { Image: 'box', ...body, HostConfig })).text,
    );
    assert.match(
      Warnings.join('\n'),
      /compress has no effect.*\nonly docker logs --details shows tag, labels, env-regex/,
    );
    assert.equal(await outputOf(Id, 'details=1'), 'BEE=1,a=x%2Cy,tag=tagged hi\n');
    for (const wrong of [{ mode: 'fast' }, { compress: 'zip' }, { 'env-regex': '(' }, { colour: 'red' }]) {
      const refused = await post('/containers/create', {
        Image: 'box',
        HostConfig: { LogConfig: { Config: wrong } },
      });
      assert.equal(refused.status, 400, refused.text);
    }
  });

  it('an empty entrypoint runs the CMD of an image, which may be named by its bare ID', async () => {
    const config = { Entrypoint: ['false'], Cmd: ['echo', 'of the image'] };
    const { Id } = JSON.parse((await post(`/commit?container=${await create({})}`, config)).text);
    const Image = Id.replace('sha256:', '');
    assert.equal(await outputOf(await create({ Image, Entrypoint: [] })), 'of the image\n');
    assert.equal((await post('/containers/create', { Image, Entrypoint: [''] })).status, 400);
    assert.equal((await post('/containers/create', { Image: 'absent', Entrypoint: [] })).status, 404);
  });

  it('inspect returns fields as they were written, and the IDs of joined containers', async () => {
    const joined = `container:${await create({ HostConfig: { IpcMode: 'shareable' } }, 'first')}`;
    const written = {
      Tmpfs: { '/t': 'size=3M,rw' },
      Runtime: 'runc',
      VolumeDriver: 'local',
      Binds: ['wax:/wax:rw,nocopy'],
      Mounts: [{ Type: 'tmpfs', Target: '/m', TmpfsOptions: { SizeBytes: 4096 } }],
    };
    const modes = (mode: string) => ({ IpcMode: mode, PidMode: mode, NetworkMode: mode });
    const { HostConfig } = await inspect(
      await create({ HostConfig: { ...written, ...modes('container:first') } }),
    );
    assert.deepEqual(HostConfig, { ...HostConfig, ...written, ...modes(joined) });
    const endpoint = { DriverOpts: { a: 'b' }, MacAddress: '02:00:00:00:00:09' };
    const NetworkingConfig = { EndpointsConfig: { bridge: endpoint } };
    const Volumes = { '/v': {} };
    const { NetworkSettings, Config } = await inspect(await create({ NetworkingConfig, Volumes }));
    const { bridge } = NetworkSettings.Networks;
    assert.deepEqual([bridge, Config.Volumes], [{ ...bridge, ...endpoint }, Volumes]);
  });

  it('resolv.conf can be read before the first start, which changes nothing', async () => {
    const id = await create({ HostConfig: { DnsSearch: ['hive.test'] } });
    assert.match((await get(`/containers/${id}/archive?path=/etc/resolv.conf`)).text, /search hive\.test/);
    assert.equal(JSON.parse((await get(`/containers/${id}/changes`)).text), null);
  });

  it('a name without a tag saves all its tags', async () => {
    for (const name of ['repo=comb&tag=1', 'repo=comb&tag=2', 'repo=comb/inner&tag=3'])
      await post(`/images/box/tag?${name}`);
    assert.match((await get('/images/get?names=comb')).text, /"RepoTags":\["comb:1","comb:2"\]/);
    assert.match((await get('/images/comb:2/get')).text, /"RepoTags":\["comb:2"\]/);
    assert.equal((await get('/images/comb:latest/get')).status, 404);
  });
});
