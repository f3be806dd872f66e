import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { awaitUp, bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

/** A web server that returns its host name on port 8080. */
const IMAGE = 'hello-web:1';

describe('networks of nodes and of the swarm', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('nodenets', { managers: 1, workers: 1 });
  });
  after(() => cluster.close());

  const onHost = (host: string, ...words: string[]) => requireSkep(cluster, host, ...words);
  const run = (host: string, name: string, ...flags: string[]) =>
    onHost(host, 'run', '-d', '--name', name, ...flags, IMAGE);
  async function refused(pattern: RegExp, host: string, ...words: string[]): Promise<void> {
    const { exitCode, stderr } = await skep(cluster, host, ...words);
    assert.notEqual(exitCode, 0);
    assert.match(stderr, pattern);
  }
  const columns = (text: string, ...places: number[]) =>
    text
      .trim()
      .split('\n')
      .slice(1)
      .map((line) => {
        const cells = line.split(/\s+/);
        return places.map((place) => cells[place]).join(' ');
      });

  it('are listed together on managers and workers', async () => {
    await onHost('h1', 'network', 'create', '--driver', 'bridge', 'red');
    await onHost('h2', 'network', 'create', '--driver', 'bridge', 'red');
    await onHost('h1', 'network', 'create', '--attachable', 'wide');
    const listed = columns(await onHost('h1', 'network', 'ls'), 1, 2, 3);
    const all = ['bridge bridge local', 'host host local', 'ingress overlay swarm', 'none none local'];
    assert.deepEqual(listed, [...all, 'red bridge local', 'wide overlay swarm']);
    await eventually('the worker knows the network', async () => {
      const text = await onHost('h2', 'network', 'ls');
      return columns(text, 1, 2, 3).join() === listed.join() ? '' : text;
    });
  });

  it('cannot have the same name', async () => {
    await refused(
      /already has a local network named red/,
      'h1',
      'network',
      'create',
      '--driver',
      'overlay',
      'red',
    );
    await refused(
      /the swarm already has a network named wide/,
      'h2',
      'network',
      'create',
      '--driver',
      'bridge',
      'wide',
    );
    await refused(/only one/, 'h1', 'network', 'create', '--driver', 'host', 'mine');
    await refused(/not a swarm manager/, 'h2', 'network', 'create', 'broad');
  });

  it('connect containers of different nodes only if they belong to the swarm', async () => {
    await Promise.all([run('h1', 'one', '--network', 'red'), run('h2', 'two', '--network', 'red')]);
    await onHost('h1', 'network', 'connect', '--alias', 'left', 'wide', 'one');
    await run('h2', 'three', '--network', 'name=wide,alias=right');
    await eventually('the container finds those on the other node by name', async () => {
      const { stderr, exitCode } = await skep(
        cluster,
        'h1',
        'exec',
        'one',
        'wget',
        '-q',
        '-O-',
        'http://right:8080/',
      );
      return exitCode === 0 ? '' : stderr;
    });
    await onHost('h2', 'exec', 'three', 'wget', '-q', '-O-', 'http://left:8080/');
    await onHost('h2', 'exec', 'three', 'wget', '-q', '-O-', 'http://one:8080/');
  });

  it('of the swarm can contain tasks and containers, which inspect lists', async () => {
    await onHost('h1', 'service', 'create', '-d', '--name', 'web', '--network', 'wide', IMAGE);
    await awaitUp(cluster, 'web', 1);
    await eventually('the container finds the service by name', async () => {
      const { stderr, exitCode } = await skep(
        cluster,
        'h2',
        'exec',
        'three',
        'wget',
        '-q',
        '-O-',
        'http://web:8080/',
      );
      return exitCode === 0 ? '' : stderr;
    });
    const [wide] = JSON.parse(await onHost('h1', 'network', 'inspect', '-v', 'wide'));
    assert.equal(wide.Scope, 'swarm');
    assert.deepEqual(Object.keys(wide.Services), ['web']);
    assert.deepEqual(wide.Attached.map(({ Name }: { Name: string }) => Name).sort(), ['one', 'three']);
    assert.ok(wide.IPAM.Config[0].Used >= 4);
    const [red] = JSON.parse(await onHost('h1', 'network', 'inspect', 'red'));
    assert.deepEqual(
      Object.values(red.Containers as Record<string, { Name: string }>).map(({ Name }) => Name),
      ['one'],
    );
    await refused(/in use by .*(one|three|web)/, 'h1', 'network', 'rm', 'wide');
  });

  it('are left by containers that disconnect or stop', async () => {
    await onHost('h1', 'network', 'disconnect', 'wide', 'one');
    await onHost('h2', 'stop', '-t', '0', 'three');
    await eventually('the network has no containers', async () => {
      const [wide] = JSON.parse(await onHost('h1', 'network', 'inspect', '-v', 'wide'));
      return wide.Attached.length === 0 ? '' : JSON.stringify(wide.Attached);
    });
    await onHost('h2', 'start', 'three');
    const [three] = JSON.parse(await onHost('h2', 'inspect', 'three'));
    assert.match(three.NetworkSettings.Networks.wide.IPAddress, /^10\./);
  });

  it('are pruned if they are unused', async () => {
    await onHost('h1', 'service', 'rm', 'web');
    await onHost('h2', 'rm', '-f', 'three');
    await onHost('h1', 'rm', '-f', 'one');
    let output = '';
    await eventually('the networks are removed', async () => {
      output += await onHost('h1', 'network', 'prune', '--force');
      return output.includes('red\n') && output.includes('wide\n') ? '' : output;
    });
    assert.equal(output.includes('ingress'), false);
    assert.deepEqual(columns(await onHost('h2', 'network', 'ls', '--filter', 'type=custom'), 1), ['red']);
  });
});
