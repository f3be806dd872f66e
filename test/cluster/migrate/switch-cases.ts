import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { CLIENT_HOST } from '../../../playground/core/names.ts';
import { whyNoEngine } from '../../docker-clients/real-engine.ts';
import { skip } from '../test-cluster.ts';
import { type Scene, startScene } from './scene.ts';
import {
  deployShop,
  dockerHostOf,
  flagsOf,
  inTask,
  killAfter,
  requireOwnData,
  skepHostFor,
  untilDockerRuns,
} from './shop.ts';

const SPECIFICATIONS = `docker service inspect --format '{{json .Spec}}' shop_db shop_members shop_files
docker node inspect --format '{{json .Spec}}' h1 h2
docker config ls -q; docker image ls -q; docker service ps -q job`;

export function describeSwitch(name: string, isBeside: boolean): void {
  let scene: Scene;
  let original: string;
  const skep = (line: string) => scene.sh(CLIENT_HOST, `skep ${line} 2>&1`);

  describe(`a migration to ${isBeside ? 'the same' : 'new'} servers`, { skip: skip || whyNoEngine() }, () => {
    before(async () => {
      scene = await startScene(name, { dockerHosts: 2, isBeside });
      await deployShop(scene);
      await scene.sh(
        'h1',
        `iptables -I DOCKER-USER -p tcp --dport 9 -j DROP
        docker node update --label-add disk=fast h2; docker secret create token /srv/key
        docker service create -d --no-resolve-image --name job --mode replicated-job --secret token box:1 true`,
      );
      await untilDockerRuns(scene);
      original = await scene.sh('h1', SPECIFICATIONS);
    });
    after(() => scene?.close());

    it('plans with the volume in use', async () => {
      const plan = await skep(`migrate plan ${flagsOf(scene)}`);
      assert.match(
        plan,
        new RegExp(`volume +shop_db +copied from ${await dockerHostOf(scene, 'shop_db.1')}: `),
      );
      assert.match(plan, /service +shop_members +same\n/);
      assert.match(plan, /Stays in Docker\n +volume +shop_db/);
      assert.doesNotMatch(plan, /not supported/);
    });

    it('overwrites no volume of Skep, and asks before it reads a secret with a service', async () => {
      await skep(`volume create shop_db --node ${scene.skepHosts[0]}`);
      await assert.rejects(
        skep('migrate prepare'),
        /secret token was not read.*already has a volume shop_db/s,
      );
      await skep('volume rm shop_db');
      await skep('migrate prepare --yes');
      assert.match(await skep(`node inspect ${skepHostFor(scene, 'h2')}`), /"disk": "fast"/);
      assert.equal(await scene.sh('h1', SPECIFICATIONS), original);
      assert.equal(await requireOwnData(scene, 'docker'), 0);
    });

    it('returns to Docker if a service fails, and has let no client in', async () => {
      const url = `http://${skepHostFor(scene, await dockerHostOf(scene, 'shop_db.1'))}:8070/log`;
      await inTask(scene, 'docker', 'shop_files.1', 'touch /data/fail-in-skep');
      const seen = await scene.sh(
        CLIENT_HOST,
        `skep migrate switch --wait-timeout 10s shop 2>&1 &
        while kill -0 $! 2>&-; do curl -s -m 1 --noproxy '*' ${url} | tail -n 1; sleep 0.1; done >/srv/seen; uniq /srv/seen; ! wait $!`,
      );
      assert.match(seen, /Error: the switch of shop has failed: .*shop_files.*it runs in Docker again/);
      assert.doesNotMatch(seen, /starts in skep/);
      assert.equal(await requireOwnData(scene, 'docker'), 1);
      assert.equal(await scene.sh('h1', SPECIFICATIONS), original);
      await inTask(scene, 'docker', 'shop_files.1', 'rm /data/fail-in-skep');
    });

    it('continues after it was killed at each step', async () => {
      const url = `http://${skepHostFor(scene, await dockerHostOf(scene, 'shop_db.1'))}:8070/log`;
      for (const line of ['Stopping', 'the last changes', 'Starting', 'Opening'])
        await killAfter(scene, 'switch shop', line);
      await skep('migrate switch shop');
      assert.equal(await requireOwnData(scene, 'skep'), 2);
      const replicasBefore =
        "docker service inspect --format '{{.PreviousSpec.Mode.Replicated.Replicas}}' shop_db";
      assert.equal(await scene.sh('h1', replicasBefore), '1\n', 'it was stopped with one update');
      assert.match(await scene.sh(CLIENT_HOST, `curl -sS --noproxy '*' ${url}`), /starts in skep/);
      assert.equal(
        await inTask(scene, 'skep', 'shop_db.1', 'cat /run/secrets/key /settings | md5sum'),
        await scene.sh('h1', 'cat /srv/key /srv/key | md5sum'),
      );
    });

    it('runs no finished job again', async () => {
      await skep('migrate switch job');
      assert.equal(await skep('service ps -q job'), '');
      await skep('migrate undo --yes job');
    });

    it('leaves nothing to do for the original file', async () => {
      assert.match(await skep('stack deploy -c /srv/shop.yml shop'), /No changes in shop/);
    });

    it('keeps the ports open in a rollback', async () => {
      const { stderr } = await scene.run(CLIENT_HOST, 'skep stack rollback shop');
      assert.match(stderr, /migration from Docker/);
      assert.match(await skep('service ls'), /8070.*from 0\.0\.0\.0\/1 128/);
    });

    it('does not return beside another service of Skep with its files', async () => {
      await skep(
        'service create -d --name renamed --replicas 0 --mount type=bind,source=/srv,target=/srv box:1',
      );
      await assert.rejects(skep('migrate undo --yes shop'), /Skep's service renamed also has \/srv/);
      await skep('service rm renamed');
    });

    it('does not return beside a single container of Skep with its files', async () => {
      const host = (await skep('service ps -f desired-state=running --format {{.Node}} shop_files')).trim();
      await scene.sh(host, 'skep run -d --name repair --network none -v /srv:/srv box:1 sleep 600');
      await assert.rejects(skep('migrate undo --yes shop'), /Skep's container repair on .* also has \/srv/);
      await scene.sh(host, 'skep rm -f repair');
    });

    it('notices a service that someone has started in Docker again', async () => {
      await scene.sh(
        'h1',
        'docker service update -d --replicas 1 --label-rm skep.migration --constraint-add node.id==later shop_cache',
      );
      assert.match(await skep('migrate plan'), /but Docker runs shop_cache again/);
      await assert.rejects(skep('migrate switch shop'), /shop_cache was changed or restarted in Docker/);
    });

    it('names the writes that an undo loses, and returns each task to its data', async () => {
      await inTask(scene, 'skep', 'shop_db.1', 'touch /data/order');
      await assert.rejects(
        skep('migrate undo shop'),
        /volume shop_db from h\d: .*order.*nothing was changed/s,
      );
      for (const line of ['Stopping', 'Starting']) await killAfter(scene, 'undo --yes shop', line, 0.3);
      await skep('migrate undo shop');
      assert.equal(await requireOwnData(scene, 'docker'), 2);
      assert.equal(await scene.sh('h1', SPECIFICATIONS), original);
      assert.equal(await skep('service ls -q'), '');
    });
  });
}
