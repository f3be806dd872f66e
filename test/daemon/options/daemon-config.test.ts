import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdir, mkdtemp, readFile, rm, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { configuredDataRoot } from '../../../cli/commands/system/reset.ts';
import { lockDataRoot } from '../../../daemon/engine/data-root-lock.ts';
import {
  configuredOption,
  DAEMON_CONFIG_PATH,
  daemonConfigFindings,
} from '../../../lib/host-check/daemon-config.ts';
import { projectRoot } from '../../../platform/project.ts';
import { makeFolder } from '../../harness/folder.ts';

const LINE = 'SKEPD_OPTIONS="--data-root /srv/skep"';
const findings = (content: string) =>
  daemonConfigFindings('skepd.conf', content)
    .map(({ state, text }) => `${state} ${text}`)
    .join('\n');
const shipped = (path: string) => readFile(join(projectRoot(), path), 'utf8');

/** Runs skepd as its unit does. All callers pass invalid options or an unusable folder, so that no daemon starts. */
async function refusal(content: string, ...words: string[]): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-config-'));
  try {
    const path = join(folder, 'skepd.conf');
    await writeFile(path, content);
    const env = { ...process.env, SKEPD_CONFIG: path };
    const { status, stderr } = spawnSync(join(projectRoot(), 'bin/skepd'), words, { env, encoding: 'utf8' });
    assert.equal(status, 2, stderr);
    return stderr.replaceAll(`${folder}/`, '');
  } finally {
    await rm(folder, { recursive: true });
  }
}

describe('skepd.conf', () => {
  it('may contain everything that systemd reads as it is written', async () => {
    const example = await shipped('packaging/skepd.conf');
    for (const content of [
      `${example}${LINE}`,
      `\uFEFF${example}${LINE}\n`.replaceAll('\n', '\r\n'),
      `\uFEFF\n  ; don't\n  # caf\uFFFD\n  ${LINE}  \n`,
      'SKEPD_OPTIONS = "--label \\"a=b #c\\"\n  --label d=e"\nHTTPS_PROXY=http://me:a#b@proxy\nNO_PROXY=\n',
      "SKEPD_OPTIONS=--label a=b \\\n  --label c=d\nNODE_OPTIONS='--no-warnings'",
    ])
      assert.equal(findings(content), '', content);
  });

  for (const [content, expected] of [
    [`\uFEFF${LINE}`, /^fails line 1 .*byte-order mark$/],
    [`# options\n\n export ${LINE}`, /^fails line 3 .*"export"$/],
    [`${LINE} # note`, /^fails line 1 .*comment/],
    [`${LINE} #note`, /^fails line 1 .*comment/],
    ['SKEPD_OPTIONS=--data-root=/srv/skep # note', /^fails line 1 .*comment/],
    ['--data-root=/srv/skep', /^fails line 1 .*NAME=VALUE$/],
    [LINE.replace('OPTIONS', 'OPTS'), /^fails line 1 .*nothing reads SKEPD_OPTS$/],
    [`NO_PROXY="a\n${LINE}`, /^fails line 1 .*quote/],
    [`NO_PROXY='a\n${LINE}`, /^fails line 1 .*quote/],
    [Buffer.from(`\uFEFF${LINE}`, 'utf16le').toString(), /^fails .*not UTF-8$/],
    [Buffer.from(`PLACE=café\n${LINE}`, 'latin1').toString(), /^fails .*not UTF-8$/],
    [`${LINE}\nexport SKEPD_OPTIONS`, /^worse line 2 .*"export"$/],
    [`export ${LINE}\n${LINE}`, /^worse line 1 .*"export"$/],
    ['export HTTPS_PROXY=http://proxy', /^worse line 1 .*"export"$/],
    [`${LINE}\n${LINE}`, /^worse line 1 .*line 2 sets SKEPD_OPTIONS again$/],
  ] as const) {
    it(`is reported: ${JSON.stringify(content)}`, () => assert.match(findings(content), expected));
  }

  it('stops the daemon of the unit when options would be lost', async () => {
    assert.ok(
      (await shipped('docs/skepd.service')).includes(`\nEnvironment=SKEPD_CONFIG=${DAEMON_CONFIG_PATH}\n`),
    );
    assert.equal(
      await refusal(`export ${LINE}\n`, '--data-root', '/proc/no-folder'),
      'skepd: line 1 of skepd.conf: systemd ignores it, because it begins with "export" (remove that word)\n',
    );
  });

  it('does not stop a node that an earlier release ran with it, until it changes', async () => {
    const folder = makeFolder();
    const path = join(folder, 'skepd.conf');
    await writeFile(path, `export ${LINE}`);
    await utimes(path, 0, 0);
    // The lock of this process ends a daemon that has accepted the file.
    const unlock = await lockDataRoot(folder);
    const isAccepted = () => {
      const env = { ...process.env, SKEPD_CONFIG: path };
      const words = ['--data-root', folder, '--run-root', join(folder, 'run')];
      const { status, stderr } = spawnSync(join(projectRoot(), 'bin/skepd'), words, {
        env,
        encoding: 'utf8',
        timeout: 60_000,
      });
      assert.match(stderr, /begins with "export"/);
      return status !== 2;
    };
    assert.equal(isAccepted(), false);
    for (const part of ['image', 'audit']) {
      await mkdir(join(folder, part), { recursive: true });
      assert.equal(isAccepted(), true);
    }
    await utimes(path, new Date(), new Date(Date.now() + 1_000));
    assert.equal(isAccepted(), false);
    await unlock();
  });

  it('is named when an option is wrong', async () => {
    assert.match(await refusal('', '--lable'), /'--lable'.*\(the options are in skepd\.conf\)\n$/);
    assert.match(await refusal('', 'ssd', '--proxy-protocol'), /"ssd" is neither an option .*skepd\.conf/);
  });
});

it('an option is read from the last line of skepd.conf that counts', () => {
  for (const content of [
    LINE,
    `SKEPD_OPTIONS=--data-root /old\r\n${LINE}\r\n`,
    "SKEPD_OPTIONS='--label a=b \\\n --data-root=/srv/skep'",
  ])
    assert.equal(configuredOption(content, '--data-root'), '/srv/skep', content);
  for (const value of [
    `"--data-root '/my data' --x"`,
    '"--data-root \\"/my data\\""',
    '--data-root "/my data"',
  ])
    assert.equal(configuredOption(`SKEPD_OPTIONS=${value}`, '--data-root'), '/my data', value);
  assert.equal(configuredOption(`# ${LINE}\nSKEPD_OPTIONS=""`, '--data-root'), undefined);
});

it('a reset does not guess the data directory from a faulty skepd.conf', async () => {
  assert.equal(configuredDataRoot(LINE), '/srv/skep');
  for (const content of ['', await shipped('packaging/skepd.conf')])
    assert.equal(configuredDataRoot(content), '/var/lib/skep');
  for (const content of [`export ${LINE}`, `\uFEFF${LINE}`, Buffer.from(LINE, 'utf16le').toString()])
    assert.throws(() => configuredDataRoot(content), /the data directory is not known: .*systemd ignores/);
  assert.throws(() => configuredDataRoot('SKEPD_OPTIONS="--data-root data"'), /not a plain, absolute path/);
});
