import assert from 'node:assert/strict';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { describe, it } from 'node:test';
import { requireInCheckout } from '../../cli/checkout.ts';
import type { RepositorySpec } from '../../lib/domain/objects.ts';
import { SkepError } from '../../lib/errors.ts';
import { createWorkingCopies } from '../../manager/operations/repositories/working-copies.ts';
import { runGit } from '../../platform/git.ts';
import { projectRoot } from '../../platform/project.ts';
import { runProgram } from '../../platform/run-program.ts';
import type { DeployStackRequest } from '../../proto/messages.ts';
import { node } from '../manager/api/cluster-samples.ts';
import { type Answers, type CommandOutcome, type DaemonDouble, withDaemon } from './daemon-double.ts';

/** The content of each file by its path. `-> TARGET` is a symbolic link; `SERVER` is a folder beside the repository. */
type Files = Readonly<Record<string, string>>;

const SERVER_FILES: Files = {
  variables: 'TOKEN=private\n',
  'compose.yaml': 'services: {web: {image: private}}\n',
  Dockerfile: 'FROM scratch\n',
};

async function write(folder: string, files: Files, server: string): Promise<void> {
  for (const [name, written] of Object.entries(files)) {
    const [path, text] = [join(folder, name), written.replaceAll('SERVER', server)];
    await mkdir(dirname(path), { recursive: true });
    await (text.startsWith('-> ') ? symlink(text.slice('-> '.length), path) : writeFile(path, text));
  }
}

interface Repository extends DaemonDouble {
  readonly work: string;
  readonly deployed: readonly DeployStackRequest[];
  /** Runs the hook of a push. */
  push(environment?: Readonly<Record<string, string>>): Promise<CommandOutcome>;
}

function withRepository(
  files: Files,
  use: (repository: Repository) => Promise<void>,
  control: Answers['control'] = {},
): Promise<void> {
  const deployed: DeployStackRequest[] = [];
  const answers: Answers = {
    control: {
      listServices: async () => ({ services: [], statuses: [] }),
      listNodes: async () => ({
        nodes: [node('m1', { spec: { role: 'manager' }, description: { logFormat: 8 } })],
      }),
      planStack: async () => ({ parts: [], warnings: ['from the manager'], services: [] }),
      async deployStack(request) {
        deployed.push(request);
        return { parts: [], warnings: [] };
      },
      ...control,
    },
  };
  return withDaemon(answers, async (daemon) => {
    const [work, server] = [join(daemon.folder, 'shop'), join(daemon.folder, 'server')];
    await write(server, SERVER_FILES, server);
    await write(work, files, server);
    const git = (...words: string[]) =>
      runGit(['-C', work, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...words]);
    await git('init', '--quiet', '--initial-branch=work');
    await git('add', '--all');
    await git('commit', '--quiet', '--message', 'Add');
    const commit = (await git('rev-parse', 'HEAD')).trim();
    const bare = join(daemon.folder, 'shop.git');
    await git('clone', '--quiet', '--bare', work, bare);
    const push: Repository['push'] = (variables) =>
      daemon.run(['git', 'receive'], {
        input: `${'0'.repeat(commit.length)} ${commit} refs/heads/main\n`,
        environment: { PATH: process.env.PATH ?? '', HOME: daemon.folder, GIT_DIR: bare, ...variables },
      });
    await use({ ...daemon, work, deployed, push });
  });
}

const web = (keys: string, more = ''): Files => ({ 'compose.yaml': `services: {web: {${keys}}}\n${more}` });
const OUTSIDE = /cannot read \S+: it is outside the repository \(.*skep secret create.*external: true/;
const link = (name: string) => new RegExp(`the link ${name} leads out of the repository`);

const REFUSED: readonly (readonly [string, Files, RegExp])[] = [
  ['a linked stack file', { 'compose.yaml': '-> SERVER/compose.yaml' }, link('compose.yaml')],
  ['a linked .env', { ...web('image: a'), '.env': '-> SERVER/variables' }, link('.env')],
  ['env_file', web('image: a, env_file: SERVER/variables'), OUTSIDE],
  ['a missing optional env_file', web('image: a, env_file: [{path: ../none, required: false}]'), OUTSIDE],
  [
    'env_file of a sidecar',
    web('image: a, x-sidecars: {s: {image: a, env_file: SERVER/variables}}'),
    OUTSIDE,
  ],
  ['label_file', web('image: a, label_file: SERVER/variables'), OUTSIDE],
  ['include', { 'compose.yaml': 'include: [SERVER/compose.yaml]\n' }, OUTSIDE],
  ['extends', web('extends: {file: SERVER/compose.yaml, service: web}'), OUTSIDE],
  ['a secret', web('image: a, secrets: [s]', 'secrets: {s: {file: SERVER/variables}}'), OUTSIDE],
  [
    'a config in a linked folder',
    { ...web('image: a, configs: [c]', 'configs: {c: {file: d/variables}}'), d: '-> SERVER' },
    link('d'),
  ],
  ['a seccomp profile', web('image: a, security_opt: ["seccomp=SERVER/variables"]'), OUTSIDE],
  ['a build context', web('build: SERVER'), OUTSIDE],
  ['a linked build context', { ...web('build: app, image: a'), app: '-> SERVER' }, link('app')],
  ['an additional context', web('build: {context: ., additional_contexts: {more: SERVER}}'), OUTSIDE],
  ['a Dockerfile', web('build: {context: ., dockerfile: SERVER/Dockerfile}'), OUTSIDE],
  [
    'a build secret',
    web('build: {context: ., secrets: [s]}', 'secrets: {s: {file: SERVER/variables}}'),
    OUTSIDE,
  ],
  [
    'a linked .dockerignore',
    { ...web('build: .'), Dockerfile: 'FROM scratch', '.dockerignore': '-> SERVER/variables' },
    link('.dockerignore'),
  ],
];

describe('a deploy from git', () => {
  for (const [title, files, message] of REFUSED) {
    it(`refuses ${title} of the server`, () =>
      withRepository(files, async ({ push, run, work, folder, deployed }) => {
        const flags = ['--root', work, '--compose-file', join(work, 'compose.yaml')];
        const followed = await run(['gitops', 'deploy', ...flags, 'shop'], { environment: { HOME: folder } });
        for (const { exitCode, stderr } of [followed, await push()]) {
          assert.notEqual(exitCode, 0);
          assert.match(stderr, message);
        }
        assert.notDeepEqual(JSON.parse(followed.stdout).errors, []);
        assert.deepEqual(deployed, []);
      }));
  }

  it('refuses a linked Dockerfile without a stack file', () =>
    withRepository({ Dockerfile: '-> SERVER/Dockerfile' }, async ({ push }) => {
      assert.match((await push()).stderr, link('Dockerfile'));
    }));

  it('refuses a linked Dockerfile in an archive', () =>
    withRepository(
      { ...web('build: app.tar'), Dockerfile: '-> SERVER/Dockerfile' },
      async ({ run, work }) => {
        await runProgram('tar', ['-cf', 'app.tar', 'Dockerfile'], { cwd: work });
        const { stderr } = await run([
          'gitops',
          'deploy',
          '--root',
          work,
          '-c',
          join(work, 'compose.yaml'),
          'shop',
        ]);
        assert.match(stderr, link('Dockerfile'));
      },
    ));

  it('follows links inside the repository, and takes variables from its files', () => {
    const files = {
      'compose.yaml': '-> deploy/real.yaml',
      'deploy/real.yaml':
        'include: [deploy/more.yaml]\nservices: {web: {image: a, env_file: linked/values, user: $USER}}',
      'deploy/more.yaml': 'services: {db: {image: a, user: $LANG}}',
      'deploy/.env': 'LANG=included',
      'deploy/values': '-> ../.env',
      linked: '-> deploy',
      '.env': 'USER=shop',
    };
    return withRepository(files, async ({ push, deployed }) => {
      const { exitCode, stderr } = await push();
      assert.equal(exitCode, 0, stderr);
      const shown = deployed[0]?.services.map(({ spec: { task } }) => [
        task.container.user,
        ...task.container.env,
      ]);
      assert.deepEqual(shown?.sort(), [['included'], ['shop', 'USER=shop']]);
    });
  });

  it('has the variables and the home folder of the server, as in release 0.3.0', () =>
    withRepository(
      web('image: a, user: $OWNER, volumes: ["~/a:/a", "$HOME/b:/b"]'),
      async ({ push, deployed, folder }) => {
        await push({ OWNER: 'shop' });
        const container = deployed[0]?.services[0]?.spec.task.container;
        assert.deepEqual(
          [container?.user, container?.mounts.map((mount) => 'source' in mount && mount.source)],
          ['shop', [`${folder}/a`, `${folder}/b`]],
        );
      },
    ));

  for (const files of [
    web('image: a, security_opt: ["seccomp=SERVER/variables"]'),
    { 'compose.yaml': 'include: [SERVER/compose.yaml]' },
  ]) {
    it(`reports one error, at its place in the commit, for ${files['compose.yaml']?.trim()}`, () =>
      withRepository(files, async ({ push }) => {
        const errors = (await push()).stderr.split('\n').filter((line) => line.startsWith('Error'));
        assert.equal(errors.length, 1, errors.join('\n'));
        assert.match(errors.join(), /^Error: compose.yaml:1:\d+: cannot read/);
      }));
  }

  it('follows links with names that are not UTF-8, and ends at a loop', () =>
    withRepository({ loop: '-> loop', here: '-> .' }, async ({ work }) => {
      const name = Buffer.from([0xff]);
      await symlink('../server/variables', Buffer.concat([Buffer.from(`${work}/`), name]));
      await symlink(name, join(work, 'first'));
      assert.equal(await readFile(join(work, 'first'), 'utf8'), SERVER_FILES.variables);
      for (const path of [`${work}/first`, `${work}/here/../server`, `${work}.git/HEAD`])
        await assert.rejects(requireInCheckout(work, path), { code: 'PERMISSION_DENIED' });
      await assert.rejects(requireInCheckout(work, join(work, 'loop')), /form a loop/);
    }));

  it('says that a refused push was not rolled back when the managers stop answering', () => {
    let isDeployed = false;
    const control: Answers['control'] = {
      async listServices() {
        if (isDeployed) throw new SkepError('UNAVAILABLE', 'no leader');
        return { services: [], statuses: [] };
      },
      async deployStack() {
        isDeployed = true;
        return { parts: [{ kind: 'service', id: 's1', name: 'shop_web', outcome: 'updated' }], warnings: [] };
      },
    };
    const check = async ({ push }: Repository) => {
      const { exitCode, stderr } = await push();
      assert.equal(exitCode, 1);
      assert.match(stderr, /Nothing was rolled back.*no leader\n.*skep service rollback for each: shop_web/);
    };
    return withRepository(web('image: a'), check, control);
  });
});

describe('the working copy of a leader', () => {
  const { signal } = new AbortController();
  const open = ({ folder, work }: Repository) => {
    const copies = createWorkingCopies({
      folder: join(folder, 'copies'),
      keyFolder: join(folder, 'keys'),
      program: [process.execPath, '--', join(projectRoot(), 'bin', 'skep')],
      socket: join(folder, 'skep.sock'),
    });
    const spec = { name: 'shop', url: work, branch: '', path: '', prune: false } as RepositorySpec;
    return { copies, source: { id: 'r1', spec, knownHosts: '', secret: '' } };
  };

  it('gets the comparison and the warnings, and deploys', () =>
    withRepository(web('image: a, user: $NOBODY'), async (repository) => {
      const { copies, source } = open(repository);
      const { comparison } = await copies.read(source, signal);
      const unset = 'compose.yaml:1:34: the variable NOBODY is not set: using an empty string';
      assert.deepEqual(comparison.warnings, [unset, 'from the manager']);
      const warnings: string[] = [];
      const onWarning = (text: string) => void warnings.push(text);
      await copies.deploy(source, {
        comparison,
        asksRegistries: false,
        failedVersions: 'refuse',
        signal,
        onWarning,
      });
      assert.deepEqual([repository.deployed[0]?.commit, warnings], [comparison.commit, [unset]]);
    }));

  it('gets the code, the message and the hint of an error', () =>
    withRepository({ 'compose.yaml': '-> SERVER/compose.yaml' }, async (repository) => {
      const { copies, source } = open(repository);
      await assert.rejects(copies.read(source, signal), {
        code: 'INVALID_ARGUMENT',
        message:
          'compose.yaml:1:1: cannot read compose.yaml: the link compose.yaml leads out of the repository',
        help: /skep secret create/,
      });
    }));

  it('shows the first of several errors', () =>
    withRepository(web('image: a, env_file: [a, b, c, d, e]'), async (repository) => {
      const { copies, source } = open(repository);
      await assert.rejects(copies.read(source, signal), {
        message: /^compose.yaml:1:\d+: a: no such file; .* b: .* c: no such file; and 2 more$/,
      });
    }));
});
