import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import type { Service } from '../../lib/domain/objects.ts';
import { projectRoot } from '../../platform/project.ts';
import { NODE_ADDRESS, startLocalNode } from '../daemon/local-node.ts';
import { duringSuite } from '../harness/during-suite.ts';
import { eventually } from '../harness/eventually.ts';
import { whyNoDocker } from './docker-cli.ts';

describe('new content of a secret in docker stack deploy', { skip: whyNoDocker() }, () => {
  const node = duringSuite(startLocalNode);
  const run = (program: string, socket: string, line: string) =>
    execFileSync(program, ['--host', `unix://${socket}`, ...line.split(' ')], {
      cwd: node.folder,
      stdio: 'pipe',
    }).toString();
  const skep = (line: string) =>
    run(join(projectRoot(), 'bin/skep'), join(dirname(node.dockerSocket), 'skep.sock'), line);
  const docker = (line: string) => run('docker', node.dockerSocket, line);

  function deploy(content: string, constraints: readonly string[] = []): void {
    const web = { image: 'box', secrets: ['key'], deploy: { replicas: 0, placement: { constraints } } };
    const stack = { version: '3.8', services: { web }, secrets: { key: { file: 'key' } } };
    writeFileSync(join(node.folder, 'key'), content);
    writeFileSync(join(node.folder, 'stack.yaml'), JSON.stringify(stack));
    docker('stack deploy --resolve-image never -c stack.yaml shop');
  }

  function versions(): string {
    const services: Service[] = JSON.parse(skep('service inspect shop_web outside'));
    return services.map(({ spec }) => spec.task.container.secrets?.items[0]?.version ?? 1).join();
  }

  it('reaches no service if the deploy is refused', () => {
    skep(`swarm init --advertise-addr ${NODE_ADDRESS}`);
    deploy('one');
    skep('service create -d --name outside --replicas 0 --no-resolve-image --secret shop_key box');
    assert.throws(() => deploy('two', ['nonsense']), /nonsense/);
    docker('service update -d --label-add a=b shop_web');
    assert.equal(versions(), '1,1');
  });

  it('stays away from a service that another program sends again', () => {
    const [{ Spec, Version }] = JSON.parse(docker('service inspect shop_web'));
    const url = `http://localhost/services/shop_web/update?version=${Version.Index}`;
    execFileSync('curl', ['-fsS', '--unix-socket', node.dockerSocket, '--json', JSON.stringify(Spec), url]);
    assert.equal(versions(), '1,1');
  });

  it('changes nothing when the file has its old content again', () => {
    deploy('one');
    assert.equal(versions(), '1,1');
  });

  it('reaches all of them with the corrected deploy', async () => {
    assert.throws(() => deploy('two', ['nonsense']), /nonsense/);
    deploy('two');
    await eventually('both have the content', async () => versions() === '4,4');
  });

  it('reaches them with secret update', async () => {
    assert.throws(() => deploy('three', ['nonsense']), /nonsense/);
    skep('secret update shop_key key');
    await eventually('both have the content', async () => versions() === '5,5');
  });
});
