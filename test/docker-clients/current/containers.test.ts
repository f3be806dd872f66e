import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { bringUp, eventually } from '../../cluster/test-cluster.ts';
import { duringSuite } from '../../harness/during-suite.ts';
import { currentClients, runLine, whyNoCurrentClients } from '../docker-cli.ts';

const IMAGE = 'hello-web:1';

describe("containers and services with Docker's current clients", { skip: whyNoCurrentClients() }, () => {
  const cluster = duringSuite(() => bringUp('current', { managers: 1, workers: 0 }));

  async function run(line: string): Promise<string> {
    const { code, output } = await runLine(cluster, 'h1', line, await currentClients(cluster));
    assert.equal(code, 0, `${line}: ${output}`);
    return output;
  }

  /** Writes a project with the service `a`, and returns the flags that select it. */
  async function project(name: string, service: object, more: object = {}): Promise<string> {
    const content = { services: { a: { image: IMAGE, init: true, ...service } }, ...more };
    await writeFile(join(cluster.folder, `${name}.yaml`), JSON.stringify(content));
    return `-p ${name} -f ${name}.yaml`;
  }

  it('a secret belongs to its uid', async () => {
    const secrets = [{ source: 'pw', uid: '65534', gid: '65534', mode: 0o400 }];
    const command = 'stat -c %u:%g /run/secrets/pw';
    const flags = await project('owner', { command, secrets }, { secrets: { pw: { environment: 'PW' } } });
    assert.match(await run(`PW=x docker compose ${flags} run --rm a`), /^65534:65534$/m);
  });

  it('compose up shows the lines of each run once', async () => {
    const command = ['sh', '-c', 'echo x >>/n; echo run $$(wc -l </n); sleep 2; exit 1'];
    const flags = await project('again', { command, restart: 'on-failure:3' });
    const output = await run(`docker compose ${flags} up || true`);
    const lines: readonly string[] = output.match(/run \d/g) ?? [];
    assert.deepEqual(lines, [...new Set(lines)]);
    assert.ok(lines.includes('run 3'), output);
  });

  for (const program of ['docker', 'skep']) {
    it(`${program} compose applies expose, logging, entrypoint, systempaths and an image ID`, async () => {
      const changes = `-c 'ENTRYPOINT ["false"]' -c 'CMD ["sleep","600"]'`;
      const id = await run(`docker commit ${changes} $(docker create ${IMAGE}) | cut -d: -f2`);
      const flags = await project(program, {
        image: id,
        entrypoint: [],
        expose: [9100, '53-54/udp'],
        security_opt: ['systempaths=unconfined'],
        logging: { options: { tag: 'x', labels: 'a', env: 'B', mode: 'non-blocking', compress: 'true' } },
      });
      await run(`${program} compose ${flags} up -d`);
      const name = `${program}-a-1`;
      assert.equal(
        await run(`docker inspect -f '{{.Path}} {{.HostConfig.LogConfig.Config.tag}}' ${name}`),
        'sleep x',
      );
      assert.equal(await run(`docker exec ${name} grep -c ' /proc/' /proc/mounts || true`), '0');
      const listed = await run(`${program} ps -f expose=9100 -f name=${name} --format '{{.Ports}}'`);
      assert.match(listed, /9100\/tcp/);
      assert.match(listed, /54\/udp/);
    });

    it(`${program} run applies --expose, systempaths and an image ID`, async () => {
      const image = `$(docker inspect -f '{{.Id}}' ${IMAGE} | cut -d: -f2)`;
      const flags = `--name ${program} --expose 9200 --security-opt systempaths=unconfined`;
      await run(`${program} run -d --init ${flags} ${image} sleep 600`);
      assert.match(
        await run(`docker inspect -f '{{json .NetworkSettings.Ports}}' ${program}`),
        /"9200\/tcp":null/,
      );
      assert.equal(await run(`docker exec ${program} grep -c ' /proc/' /proc/mounts || true`), '0');
    });
  }

  it('compose watch restarts a container after a file was deleted', async () => {
    const watch = [{ action: 'sync+restart', path: 'conf', target: '/conf' }];
    const build = { dockerfile_inline: `FROM ${IMAGE}\nCOPY conf /conf` };
    const command = ['sh', '-c', 'echo "files:" /conf/*; exec sleep 600'];
    const file = JSON.stringify({ services: { a: { build, command, init: true, develop: { watch } } } });
    await run(
      `mkdir -p watched/conf && cd watched && touch conf/a conf/b && printf %s '${file}' >compose.yaml`,
    );
    // Compose leaves a lock with its process ID, which must not outlive the test.
    const output = await run(
      'cd watched; XDG_RUNTIME_DIR=$PWD/.. docker compose watch >../watch.log 2>&1 & ' +
        'until grep -q "Watch enabled" ../watch.log; do sleep 0.1; done; rm conf/a; ' +
        'until grep -qE "restarted|Error" ../watch.log; do sleep 0.1; done; kill $!; wait; cat ../watch.log',
    );
    assert.doesNotMatch(output, /Error/);
    await eventually('the restart', async () => {
      const log = await run('docker logs watched-a-1');
      return /^files: \/conf\/b$/m.test(log) ? '' : log;
    });
  });

  it('save writes all tags of a name', async () => {
    await run(`docker tag ${IMAGE} comb:latest && docker tag ${IMAGE} comb:2`);
    assert.match(await run('docker save comb | tar -xO manifest.json'), /"comb:2","comb:latest"/);
  });

  it('cp reads resolv.conf before the first start', async () => {
    assert.match(await run(`docker cp $(docker create ${IMAGE}):/etc/resolv.conf - | tar -xO`), /nameserver/);
  });

  it('inspect returns what create has sent', async () => {
    const id = await run(`docker create --name first --ipc shareable ${IMAGE}`);
    const flags = '--ipc container:first --tmpfs /t:size=3M --runtime runc --volume-driver local';
    const format = '{{with .HostConfig}}{{.IpcMode}} {{.Tmpfs}} {{.Runtime}} {{.VolumeDriver}}{{end}}';
    assert.equal(
      await run(`docker inspect -f '${format}' $(docker create ${flags} ${IMAGE})`),
      `container:${id} map[/t:size=3M] runc local`,
    );
  });

  it('inspect returns the options of endpoints', async () => {
    await run('docker network create meadow');
    for (const network of ['meadow', 'bridge']) {
      const created = `$(docker create --network name=${network},driver-opt=a=b ${IMAGE} 2>/dev/null)`;
      const format = `{{.NetworkSettings.Networks.${network}.DriverOpts}}`;
      assert.equal(await run(`docker inspect -f '${format}' ${created}`), 'map[a:b]', network);
    }
  });

  it('info returns the settings of the swarm', async () => {
    const flags = '--max-snapshots 2 --snapshot-interval 5000 --dispatcher-heartbeat 7s --cert-expiry 48h';
    await run(`docker swarm update ${flags} --task-history-limit 9`);
    const format =
      '{{with .Swarm.Cluster.Spec}}{{.Raft.KeepOldSnapshots}} {{.Raft.SnapshotInterval}} {{.Dispatcher.HeartbeatPeriod}} ' +
      '{{.CAConfig.NodeCertExpiry}} {{.Orchestration.TaskHistoryRetentionLimit}}{{end}}';
    assert.equal(await run(`docker info -f '${format}'`), '2 5000 7s 48h0m0s 9');
  });

  it('a published service answers at its virtual address, and keeps a variable without a value', async () => {
    await run(`docker service create -d --no-resolve-image --name web -p 8080:80 -e A=1 -e BARE ${IMAGE}`);
    const inspect = (format: string) => run(`docker service inspect -f '${format}' web`);
    assert.equal(await inspect('{{.Spec.TaskTemplate.ContainerSpec.Env}}'), '[A=1 BARE]');
    await eventually('the service answers', async () => {
      const [address] = (await inspect('{{range .Endpoint.VirtualIPs}}{{.Addr}}{{end}}')).split('/');
      assert.ok(address);
      const line = `docker exec $(docker ps -qf name=web.1) wget -qO- -T 2 http://${address}:8080/`;
      const { code, output } = await runLine(cluster, 'h1', line, await currentClients(cluster));
      return code === 0 ? '' : output;
    });
  });
});
