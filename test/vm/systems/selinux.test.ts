import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { closeInAnyCase } from '../../harness/ended-early.ts';
import { layOutServerFiles } from '../../package/server/files.ts';
import { purge, startService, upgradeDaemon } from '../../package/server/lifecycle.ts';
import { type Machine, runOn } from '../../package/server/machine.ts';
import { bootEmulated } from './emulated.ts';
import { makePackage } from './package.ts';
import { skip } from './skip.ts';
import { obtainSystem } from './system.ts';

const OWN = /^system_u:system_r:skep_container_t:s0:c\d+,c\d+$/;
const LABEL = `tr -d '\\0' </proc/self/attr/current`;

describe("a server that enforces Debian's SELinux policy", { skip }, () => {
  let machine: Machine;
  let close = async () => undefined as unknown;

  before(async () => {
    const folder = await mkdtemp(join(tmpdir(), 'skep-selinux-'));
    const closing = [() => rm(folder, { recursive: true, force: true })];
    close = closeInAnyCase(async () => {
      for (const each of closing) await each();
    });
    const files = join(folder, 'files');
    await layOutServerFiles(files, await makePackage(folder));
    const system = obtainSystem('selinux');
    const kernelParameters = ['security=selinux', 'selinux=1'];
    machine = await bootEmulated({ name: 'selinux', number: 1, system, files, kernelParameters });
    closing.unshift(machine.close);
  });
  after(() => close());

  /** Runs a script in a container with these options, and returns its output. */
  const inContainer = async (options: string, script: string): Promise<string> => {
    const { output } = await machine.attempt(
      `skep run --rm --network none ${options} web:1 sh -c '${script.replaceAll("'", `'\\''`)}'`,
    );
    return output.trim();
  };

  it('separates containers by their labels, and is clean after a purge', async () => {
    assert.equal(await runOn(machine, 'cat /sys/fs/selinux/enforce'), '1');
    await startService(machine);
    assert.match(
      await runOn(machine, 'skep system check || true'),
      /SELinux +.*containers run as skep_container_t/,
    );

    const label = await runOn(machine, `tr -d '\\0' </proc/$(pgrep --exact httpd)/attr/current`);
    assert.match(label, OWN);
    const another = await inContainer('', LABEL);
    assert.match(another, OWN);
    assert.notEqual(another, label);

    // A folder without a label, then labelled for one container (:Z), then for all containers (:z).
    await runOn(machine, 'mkdir -p /srv/site && echo read >/srv/site/page');
    const page = (option: string) => inContainer(`--volume /srv/site:/site${option}`, 'cat /site/page');
    assert.match(await page(''), /Permission denied/);
    assert.equal(await page(':Z'), 'read');
    assert.match(await page(''), /Permission denied/);
    assert.equal(await page(':z'), 'read');
    assert.equal(await page(''), 'read');
    assert.equal(await inContainer('--volume kept:/data', 'echo x >/data/x && cat /data/x'), 'x');

    assert.match(await inContainer('--security-opt label=disable', LABEL), /:unconfined_execmem_t:/);
    assert.match(
      await inContainer('--security-opt label=level:s0:c7,c9', LABEL),
      /:skep_container_t:s0:c7,c9$/,
    );
    assert.match(
      await inContainer('--security-opt label=type:nothing_t', LABEL),
      /take the label .*nothing_t/,
    );

    await upgradeDaemon(machine);
    assert.equal(await runOn(machine, `tr -d '\\0' </proc/$(pgrep --exact httpd)/attr/current`), label);
    // Ignores the expected refusals of the folder above.
    const refusals = await runOn(
      machine,
      `dmesg | grep 'avc: *denied' | grep -vE 'name="(site|page)"' || true`,
    );
    assert.doesNotMatch(refusals, /skep|unconfined_execmem_t/);
    await runOn(machine, 'rm -r /srv/site');
    // semodule leaves compiled files in this folder.
    assert.doesNotMatch(await purge(machine), /^(?!file .var.lib.selinux.)./m);
    assert.doesNotMatch(await runOn(machine, 'semodule --list-modules'), /skep/);
  });
});
