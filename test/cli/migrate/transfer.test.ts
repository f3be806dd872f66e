import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { Server } from '../../../cli/commands/cluster/servers.ts';
import { copyAtRest, copyWhileRunning, differences } from '../../../cli/migrate/transfer.ts';
import { reasonToSkip } from '../../agent/images/store/workspace.ts';
import { makeFolder } from '../../harness/folder.ts';
import { checkEditedFiles, checkLargeFile, makeSmallDisk } from '../../samples/edited-files.ts';

const ODD_NAME = "it's [a] *$HOME";
const server = {
  name: 'here',
  start: (script: string) => spawn('sh', ['-c', `echo Welcome; ${script}`]),
} as Server;

for (const isSameServer of [true, false]) {
  function prepare(script: string, isFile = false) {
    const cwd = makeFolder();
    const sh = (text: string) => execFileSync('sh', ['-ec', text, ODD_NAME], { cwd, encoding: 'utf8' });
    sh(script);
    return {
      sh,
      route: {
        from: server,
        to: server,
        isSameServer,
        isFile,
        source: join(cwd, ODD_NAME),
        target: join(cwd, 'copy'),
      },
    };
  }

  function rounds(folder: string) {
    const route = { ...prepare('mkdir "$0"').route, target: join(folder, 'copy') };
    mkdirSync(route.target);
    return {
      from: route.source,
      to: () => route.target,
      copy: (isFinal: boolean) => (isFinal ? copyAtRest(route) : copyWhileRunning(route)),
    };
  }

  describe(`a copy ${isSameServer ? 'on one server' : 'between servers'}`, () => {
    it('has a change that kept the size and the time, and lacks what was deleted', async () => {
      const { sh, route } = prepare(
        'mkdir -m 710 "$0"; mkdir copy; cd "$0"; head -c 3000000 /dev/urandom >large; ln large link; echo a >row; touch gone',
      );
      await copyWhileRunning(route);
      sh('cd "$0"; touch -r row ../time; echo b >row; touch -r ../time row; rm gone');
      await copyAtRest(route);
      const list = "find . -printf '%p %m %n %T@\\n' | sort; md5sum *";
      assert.equal(sh(`cd copy; ${list}`), sh(`cd "$0"; ${list}`));
      assert.deepEqual(await differences(route, 'everything'), []);
      sh('echo c >copy/row; touch copy/order');
      assert.deepEqual(await differences(route, 'everything'), ['order', 'row']);
    });

    it('follows files with fixed dates that are rewritten or exchanged, and leaves the others alone', async () => {
      const { sh, route } = prepare(
        'mkdir "$0" copy; cd "$0"; for name in a b c d; do mkdir $name; echo $name >$name/f; done; touch -d @0 */f; sleep 3',
      );
      await copyWhileRunning(route);
      const untouched = sh('stat -c %z copy/d/f');
      sh('cd "$0"; mv a t; mv b a; mv t b; echo x >c/f; touch -d @0 c/f');
      await copyAtRest(route);
      assert.equal(sh('cat copy/*/f; stat -c %z copy/d/f; ls -d copy*'), `b\na\nx\nd\n${untouched}copy\n`);
    });

    it('has every byte of files that are edited meanwhile', (test) =>
      checkEditedFiles(rounds(makeFolder(test))));

    it('updates a file that does not fit twice', { skip: reasonToSkip() }, (test) =>
      checkLargeFile(rounds(makeSmallDisk(test))),
    );

    it('can be a single file', async () => {
      const { sh, route } = prepare('printf "key\\0" >"$0"; chmod 600 "$0"; echo older >copy', true);
      await copyAtRest(route);
      assert.equal(sh('stat -c %a copy; cat copy'), '600\nkey\0');
    });

    it('fails and keeps the earlier copy if the source is gone', async () => {
      const { sh, route } = prepare('mkdir copy; touch copy/row');
      await assert.rejects(copyAtRest(route), /cannot (copy|read)/);
      assert.equal(sh('ls copy'), 'row\n');
    });

    it('fails if the target is gone', async () => {
      await assert.rejects(copyAtRest(prepare('mkdir "$0"').route), /cannot compare/);
    });
  });
}
