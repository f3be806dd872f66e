import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { after, before, describe, it } from 'node:test';
import { hostAddress } from '../../playground/core/names.ts';
import { execInHost, killDaemon } from '../../playground/playground.ts';
import { COUNTING, countOn, placeOf } from './counting-service.ts';
import { awaitUp, bringUp, eventually, requireSkep, skep, skip, type TestCluster } from './test-cluster.ts';

const STORAGE = '/var/lib/skep/kept';
/** Notes its start and its end in the volume, and takes a second to stop. */
const SLOW_TO_STOP =
  'trap "sleep 1; echo end >> /data/log; exit" TERM; echo start >> /data/log; while :; do sleep 0.05; done';

describe('the data of a service', { skip }, () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await bringUp('lost', { managers: 1, workers: 2, replaceAfter: '0s' });
  });
  after(() => cluster?.close());

  const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
  const shell = async (host: string, script: string): Promise<string> => {
    const result = await execInHost(cluster.name, host, ['sh', '-c', script], { timeoutMs: 60_000 });
    assert.equal(result.exitCode, 0, `${script}: ${result.stderr}`);
    return result.stdout;
  };
  const logOf = (host: string, volume: string) =>
    shell(host, `cat /var/lib/skep/volumes/${volume}/data/log || true`);
  const create = (name: string, volume: string, ...flags: string[]) =>
    manage(
      'service',
      'create',
      '--detach',
      '--name',
      name,
      '--mount',
      `source=${volume},target=/data`,
      ...flags,
      'hello-web:1',
      'sh',
      '-c',
      SLOW_TO_STOP,
    );
  const awaitLog = (host: string, volume: string, expected: string) =>
    eventually('the log is complete', async () => {
      const log = await logOf(host, volume);
      return log.length >= expected.length ? '' : `only "${log}"`;
    }).then(async () => assert.equal(await logOf(host, volume), expected));
  const awaitText = (pattern: RegExp, ...words: string[]) =>
    eventually(`${words.join(' ')} shows ${pattern}`, async () => {
      const text = await manage(...words);
      return pattern.test(text) ? '' : text;
    });
  const awaitStopped = (host: string, volume: string) =>
    eventually('no task uses the volume', async () =>
      (await requireSkep(cluster, host, 'volume', 'inspect', volume, '--format', '{{len .users}}')).replace(
        /^0\n$/,
        '',
      ),
    );

  it('is not used by a new service while the task of a removed one stops', async () => {
    await manage('volume', 'create', 'shared', '--node', 'h2');
    await create('old', 'shared');
    await awaitLog('h2', 'shared', 'start\n');
    await manage('service', 'rm', 'old');
    await create('new', 'shared');
    await awaitLog('h2', 'shared', 'start\nend\nstart\n');
    await manage('service', 'scale', '--detach', 'new=0');
    await awaitStopped('h2', 'shared');
  });

  it('is not used by a renamed service while the old one stops, in a bind mount either', async () => {
    const deploy = (name: string) => {
      const site = {
        image: 'hello-web:1',
        command: ['sh', '-c', SLOW_TO_STOP],
        volumes: [`${STORAGE}-bind:/data`],
        deploy: { placement: { constraints: ['node.hostname==h2'] } },
      };
      const file = JSON.stringify({ services: { [name]: site } });
      return shell(
        'h1',
        `echo '${file}' > /tmp/bound.yml; skep stack deploy --prune -c /tmp/bound.yml bound`,
      );
    };
    await shell('h2', `mkdir ${STORAGE}-bind`);
    await deploy('old');
    await deploy('new');
    assert.equal(await shell('h2', `cat ${STORAGE}-bind/log`), 'start\nend\nstart\n');
    await manage('stack', 'rm', 'bound');
  });

  it('cannot be removed while an update may return to it', async () => {
    await manage('volume', 'create', 'held', '--node', 'h2');
    await create('holder', 'held', '--update-monitor', '1h');
    await awaitLog('h2', 'held', 'start\n');
    await awaitText(/Running/, 'service', 'ps', 'holder');
    await manage('service', 'update', '--detach', '--mount-rm', '/data', 'holder');
    await awaitStopped('h2', 'held');
    for (const host of ['h2', 'h1'])
      assert.match(
        (await skep(cluster, host, 'volume', 'rm', '-f', 'held')).stderr,
        /in use by service "holder"/,
      );
    await manage('service', 'rm', 'holder');
    await requireSkep(cluster, 'h2', 'volume', 'rm', 'held');
  });

  it('survives a prune and the removal of a leftover, and ends when the user names it', async () => {
    await requireSkep(cluster, 'h2', 'volume', 'create', 'unused');
    assert.equal(await requireSkep(cluster, 'h2', 'volume', 'ls', '-q', '-f', 'dangling=true'), 'unused\n');
    const pruned = await skep(cluster, 'h2', 'volume', 'prune', '-af');
    assert.match(pruned.stdout, /^Deleted Volumes:\nunused\n\n/);
    assert.match(pruned.stderr, /Kept for services: shared/);
    assert.match(await manage('volume', 'ls'), /shared +h2 +new/);

    await manage('volume', 'create', 'shared');
    assert.match(
      (await skep(cluster, 'h1', 'volume', 'rm', 'shared')).stderr,
      /shared of h1; kept that of h2/,
    );
    assert.equal(await logOf('h2', 'shared'), 'start\nend\nstart\nend\n');

    await requireSkep(cluster, 'h2', 'volume', 'rm', 'shared');
    await manage('service', 'scale', '--detach', 'new=1');
    await awaitLog(await placeOf(cluster, 'new'), 'shared', 'start\n');
    await manage('service', 'rm', 'new');
  });

  it('survives the end of a Compose project whose volume a service has taken over', async () => {
    const file = `${cluster.folder}/compose.yaml`;
    await writeFile(
      file,
      'name: cp\nservices: {a: {image: "hello-web:1", volumes: ["nm:/n"], stop_grace_period: 0s}}\nvolumes: {nm: {}}\n',
    );
    await manage('compose', '-f', file, 'up', '-d');
    await create('taken', 'cp_nm', '--replicas', '0');
    assert.match(
      (await skep(cluster, 'h1', 'compose', '-f', file, 'down', '-v')).stderr,
      /cp_nm is kept for a service/,
    );
    await manage('service', 'rm', 'taken');
    assert.match(
      (await skep(cluster, 'h1', 'compose', '-f', file, 'down', '-v')).stderr,
      /Volume cp_nm +Removed/,
    );
  });

  it('keeps its task on a drained node, and is found again after the node has joined anew', async () => {
    await manage('volume', 'create', 'kept', '--node', 'h2');
    await create('db', 'kept');
    await awaitUp(cluster, 'db', 1);
    const drained = await skep(cluster, 'h1', 'node', 'update', '--availability', 'drain', '--wait', 'h2');
    assert.equal(drained.exitCode, 1);
    assert.match(
      drained.stderr,
      /h2 has the only copy of volume kept.*tasks stay with their volumes \(kept\)/s,
    );
    const snapshot = await skep(cluster, 'h1', 'volume', 'snapshot', 'kept', '--stop');
    assert.match(snapshot.stderr, /db is not stopped, because it could not start again/);
    assert.equal(await logOf('h2', 'kept'), 'start\n');

    const oldId = (await manage('node', 'inspect', 'h2', '--format', '{{.ID}}')).trim();
    await requireSkep(cluster, 'h2', 'swarm', 'leave');
    assert.match((await skep(cluster, 'h2', 'volume', 'prune', '-af')).stderr, /Kept for services: .*kept/);
    const [join = ''] = /swarm join .*/.exec(await manage('swarm', 'join-token', 'worker')) ?? [];
    await requireSkep(cluster, 'h2', ...join.split(' '));
    await awaitText(new RegExp(`skep node rm ${oldId}`), 'service', 'ps', 'db', '--no-trunc');
    await manage('node', 'rm', oldId);
    await awaitLog('h2', 'kept', 'start\nend\nstart\n');
    await manage('service', 'rm', 'db');
  });

  it('stays with its running service if a sidecar cannot follow', async () => {
    await manage('volume', 'create', 'side', '--node', 'h2');
    await shell('h2', `mkdir -p ${STORAGE}-of-sidecar`);
    const container = { image: 'hello-web:1', command: ['sh', '-c', SLOW_TO_STOP] };
    const helper = { image: 'hello-web:1', volumes: [`${STORAGE}-of-sidecar:/x`] };
    const web = { ...container, volumes: ['side:/data'], 'x-sidecars': { helper } };
    const file = `${cluster.folder}/side.yml`;
    const stack = JSON.stringify({ services: { web }, volumes: { side: { external: true } } });
    await writeFile(file, stack.replaceAll('$', '$$$$'));
    await manage('stack', 'deploy', '--detach', '-c', file, 'side');
    await awaitUp(cluster, 'side_web', 1);
    const moved = await skep(cluster, 'h1', 'service', 'move', 'side_web', '--to', 'h1');
    assert.match(
      moved.stderr,
      /was not moved: side_web cannot start on the new node: .*bind source path does not exist/,
    );
    assert.equal(await logOf('h2', 'side'), 'start\n');
    await manage('service', 'rm', 'side_web');
  });

  it('stays with its running service if a move cannot work, and is not stopped for a copy beside a job', async () => {
    await manage('volume', 'create', 'tied', '--node', 'h2');
    await shell('h2', `mkdir -p ${STORAGE}-only-here`);
    await create('tied', 'tied', '--mount', `type=bind,source=${STORAGE}-only-here,target=/x`);
    await awaitUp(cluster, 'tied', 1);
    const moved = await skep(cluster, 'h1', 'service', 'move', 'tied', '--to', 'h1');
    assert.match(
      moved.stderr,
      /was not moved: tied cannot start on the new node: bind source path does not exist/,
    );
    assert.equal(await logOf('h2', 'tied'), 'start\n');

    const job = ['--mode', 'replicated-job', '--mount', 'source=tied,target=/data', 'hello-web:1'];
    const work =
      'echo job >> /data/log; while [ ! -e /data/go ]; do sleep 0.05; done; sleep 2; echo done >> /data/log';
    await manage('service', 'create', '--detach', '--name', 'work', ...job, 'sh', '-c', work);
    await awaitLog('h2', 'tied', 'start\njob\n');
    const copying = manage('volume', 'snapshot', 'tied', '--stop');
    await shell('h2', 'touch /var/lib/skep/volumes/tied/data/go');
    await copying;
    await awaitLog('h2', 'tied', 'start\njob\ndone\nend\nstart\n');
    assert.match(
      (await skep(cluster, 'h1', 'service', 'scale', '-d', 'tied=2')).stderr,
      /2 tasks will write/,
    );
    await manage('service', 'rm', 'tied', 'work');
  });

  it('is lost when its folder vanishes from the disk', async () => {
    await manage('volume', 'create', 'gone', '--node', 'h2');
    await create('gone', 'gone');
    await awaitLog('h2', 'gone', 'start\n');
    await shell('h2', 'rm -r /var/lib/skep/volumes/gone');
    await manage('service', 'update', '--detach', '--force', 'gone');
    await awaitText(/gone +h2 .*lost: h2 no longer has it/, 'volume', 'ls');
    await manage('volume', 'reset', 'gone', '--node', 'h2');
    await awaitLog('h2', 'gone', 'start\n');
    await manage('service', 'rm', 'gone');
  });

  it('is restored on another node while its own is down, or waits for a decision after its removal', async () => {
    for (const name of ['saved', 'unsaved']) {
      await manage('volume', 'create', name, '--node', 'h3');
      await create(name, name);
      await awaitLog('h3', name, 'start\n');
    }
    await shell('h3', `mkdir -p ${STORAGE}`);
    await manage('volume', 'backup', 'saved', '--to', STORAGE);
    const unknown = await skep(cluster, 'h1', 'volume', 'backup', 'restore', 'saved', 'zzzz', '--stop');
    assert.match(unknown.stderr, /^Error: there is no backup zzzz/);
    assert.equal(await logOf('h3', 'saved'), 'start\n');
    // Like a disk that is moved to another server.
    const archive = `${cluster.folder}/backups.tar`;
    await shell('h3', `tar -C ${STORAGE} -cf ${archive} .`);
    await shell('h1', `mkdir -p ${STORAGE}; tar -C ${STORAGE} -xf ${archive}`);
    await killDaemon(cluster.name, 'h3', { hold: true });
    await awaitText(/h3 +Down/, 'node', 'ls');

    await manage('volume', 'backup', 'restore', 'saved', '--node', 'h1');
    await awaitLog('h1', 'saved', 'start\nstart\n');

    assert.match((await skep(cluster, 'h1', 'node', 'rm', 'h3')).stderr, /only copy of volume.* unsaved/);
    assert.match((await skep(cluster, 'h1', 'node', 'rm', '--force', 'h3')).stderr, /volume unsaved is lost/);
    await awaitText(/is lost, because its node h3 was removed/, 'service', 'ps', 'unsaved', '--no-trunc');
    assert.match(await manage('volume', 'ls'), /unsaved +unsaved +lost: its node h3 was removed/);
    assert.match((await skep(cluster, 'h1', 'service', 'ps', 'unsaved')).stderr, /skep volume reset unsaved/);
    await manage('volume', 'reset', 'unsaved', '--node', 'h2');
    await awaitLog('h2', 'unsaved', 'start\n');

    await manage('run', '--rm', '-v', 'unsaved:/data', 'hello-web:1', 'sh', '-c', 'echo found > /data/log');
    await awaitText(/unsaved +h1 +another folder/, 'volume', 'ls');
    assert.match((await skep(cluster, 'h1', 'volume', 'adopt', 'unsaved', '--node', 'h1')).stderr, /--stop/);
    const createdAt = async () =>
      Number(await manage('volume', 'inspect', 'unsaved', '--format', '{{json .createdAtMs}}'));
    const earlier = await createdAt();
    await manage('volume', 'adopt', 'unsaved', '--node', 'h1', '--stop');
    assert.ok((await createdAt()) > earlier, 'older backups without a lineage are not its own');
    await awaitLog('h1', 'unsaved', 'found\nstart\n');
  });
});

describe('the data of a service after swarm snapshot restore', { skip }, () => {
  it('waits for a decision if it has moved since the snapshot', async () => {
    const cluster = await bringUp('rewound', { managers: 1, workers: 2, replaceAfter: '0s' });
    const manage = (...words: string[]) => requireSkep(cluster, 'h1', ...words);
    try {
      const snapshot = `${cluster.folder}/swarm.backup`;
      await manage('volume', 'create', 'data', '--node', 'h3');
      await manage('service', 'create', '--detach', '--name', 'db', ...COUNTING);
      await awaitUp(cluster, 'db', 1);
      await manage('swarm', 'snapshot', 'save', snapshot);
      await manage('service', 'move', 'db', '--to', 'h2');
      const count = await countOn(cluster, 'h2');
      await manage('swarm', 'leave', '--force');
      const address = hostAddress(cluster.state.subnet, 'h1');
      await manage('swarm', 'snapshot', 'restore', snapshot, '--advertise-addr', address);
      await eventually('the task waits, and h2 is back', async () => {
        const text = (await manage('service', 'ps', 'db', '--no-trunc')) + (await manage('volume', 'ls'));
        return /Pending.*is lost, because h3 no longer has it.*data +h2 +another folder/s.test(text)
          ? ''
          : text;
      });
      await manage('volume', 'adopt', 'data', '--node', 'h2');
      assert.equal(await placeOf(cluster, 'db'), 'h2');
      assert.ok((await countOn(cluster, 'h2')) >= count);
    } finally {
      await cluster.close();
    }
  });
});
