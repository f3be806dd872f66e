import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ABILITIES } from '../../../lib/domain/abilities.ts';
import type { Deploy, DeployPart } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { standingFailure } from '../../../lib/services/deploy-results.ts';
import type { DeployStackRequest } from '../../../proto/messages.ts';
import { type Answers, type CommandOutcome, withDaemon } from '../daemon-double.ts';
import { sampleNode, THEN_MS } from '../sample-objects.ts';

const FILE = 'services: {web: {image: "web:1"}}\n';

function part(id: string, more: Partial<DeployPart> = {}): DeployPart {
  return { kind: 'service', id, name: `shop_${id}`, change: 'updated', ...more };
}

function deploy(
  number: number,
  state: Deploy['state'],
  parts: readonly DeployPart[],
  more: Partial<Deploy> = {},
): Deploy {
  return {
    kind: 'deploy',
    id: `d${number}`,
    version: 1,
    createdAtMs: THEN_MS,
    updatedAtMs: THEN_MS,
    stack: 'shop',
    number,
    scope: 'stack',
    action: 'deploy',
    author: 'h1',
    state,
    message: state === 'failed' ? 'it crashed' : '',
    help: '',
    parts,
    rollbackOnFailure: false,
    warnings: [],
    wayBack: 'recorded',
    packedRecord: '',
    heldFileIds: [],
    ...more,
  };
}

const FAILED = deploy(2, 'failed', [
  part('api', { result: 'failed', isCause: true }),
  part('web', { result: 'old' }),
  part('db', { result: 'new' }),
]);

async function skep(
  line: string,
  control: Answers['control'],
  input = FILE,
  logFormat: number = ABILITIES.deploys,
): Promise<CommandOutcome> {
  const node = sampleNode('m1', 'h1');
  assert.ok(node.description);
  const nodes = [
    {
      ...node,
      spec: { ...node.spec, role: 'manager' as const },
      description: { ...node.description, logFormat },
    },
  ];
  let outcome: CommandOutcome | undefined;
  await withDaemon({ control: { listNodes: async () => ({ nodes }), ...control } }, async ({ run }) => {
    outcome = await run(line.split(' '), { input });
  });
  return outcome ?? assert.fail();
}

const stored = async () => ({ parts: [], warnings: [], changedBackups: [], deployId: 'd2' });

describe('the rollback of a failed deploy', () => {
  const cases = [
    ['', '', undefined],
    [' --rollback-on-failure', '', 600_000],
    [' --rollback-on-failure --wait-timeout 1m', '30m', 60_000],
    ['', 'true', 600_000],
    ['', '30m', 1_800_000],
    ['', 'false', undefined],
    ['', `\${UNSET:-True}`, 600_000],
  ] as const;
  for (const [flags, key, timeoutMs] of cases) {
    it(`has the limit ${timeoutMs} with the flags "${flags}" and the key "${key}"`, async () => {
      const requests: DeployStackRequest[] = [];
      const deployStack = async (request: DeployStackRequest) => {
        requests.push(request);
        return stored();
      };
      const { stderr } = await skep(
        `stack deploy -d -c -${flags} shop`,
        { deployStack },
        FILE + (key && `x-rollback-on-failure: ${key}`),
      );
      assert.deepEqual([stderr, requests.map((one) => one.rollbackOnFailure?.timeoutMs)], ['', [timeoutMs]]);
    });
  }

  it('refuses other values', async () => {
    for (const value of ['sometimes', '0s', '5', '[true]']) {
      const { exitCode } = await skep('stack deploy -c - shop', {}, `${FILE}x-rollback-on-failure: ${value}`);
      assert.equal(exitCode, 2, value);
    }
  });

  it('is refused if a manager would ignore it', async () => {
    const { stderr } = await skep(
      'stack deploy -c - shop',
      {},
      `${FILE}x-rollback-on-failure: true`,
      ABILITIES.deploys - 1,
    );
    assert.match(
      stderr,
      /runs an earlier version of Skep without support for the rollback of a failed deploy/,
    );
  });

  it('is awaited through an outage, and does not hide the first error if it fails too', async () => {
    const answers = [
      undefined,
      { ...FAILED, rollbackId: 'd3' },
      deploy(3, 'failed', [], { message: 'no image' }),
    ];
    const getDeploy = async () => {
      const next = answers.shift();
      if (next === undefined) throw new SkepError('UNAVAILABLE', 'no leader');
      return { deploy: next, progress: [], running: 0, total: 3 };
    };
    const { exitCode, stderr } = await skep('stack deploy -c - shop', { deployStack: stored, getDeploy });
    assert.equal(exitCode, 1);
    assert.match(
      stderr,
      /failed: shop_api; new version: shop_db; old version: shop_web\n.*not complete: no image.*\nError: it crashed/,
    );
  });

  it('is not called complete while it awaits a promotion', async () => {
    const answers = [{ ...FAILED, rollbackId: 'd3' }, deploy(3, 'awaiting-promotion', [])];
    const getDeploy = async () => ({
      deploy: answers.shift() ?? assert.fail(),
      progress: [],
      running: 0,
      total: 3,
    });
    const { stderr } = await skep('stack deploy -c - shop', { deployStack: stored, getDeploy });
    assert.match(stderr, /the rollback is not complete: .*skep service promote/);
    assert.doesNotMatch(stderr, /was rolled back/);
  });
});

it('stack history tells built images apart', async () => {
  const built = [part('web', { image: 'shop-web:latest', isBuilt: true })];
  const deploys = [deploy(1, 'succeeded', built), deploy(2, 'running', built, { commit: 'abcdef012345' })];
  const { stdout } = await skep('stack history --format {{.Changes}} shop', {
    listDeploys: async () => ({ deploys }),
  });
  assert.match(stdout, /^web \(built from abcdef0\)\nweb \(built [\d-]+ [\d:]+ UTC\)\n$/);
});

describe('the failure of a stack', () => {
  const single = (number: number, id: string) =>
    deploy(number, 'succeeded', [part(id)], { scope: 'service' });
  const ofDocker = (id: string) =>
    deploy(2, 'failed', [part(id, { result: 'failed' })], { scope: 'service' });
  const cases: Readonly<Record<string, readonly [readonly Deploy[], number | undefined]>> = {
    'ends with the next deploy of the stack': [[FAILED, deploy(3, 'running', [])], undefined],
    'outlasts its automatic rollback': [
      [{ ...FAILED, rollbackId: 'd3' }, deploy(3, 'succeeded', FAILED.parts)],
      2,
    ],
    'lasts while a service lacks its version': [[FAILED, single(3, 'api')], 2],
    'ends when each of those was updated': [[FAILED, single(3, 'api'), single(4, 'web')], undefined],
    'outlasts the success of another service': [[ofDocker('api'), single(3, 'web')], 2],
    'ends with its only service': [[ofDocker('gone')], undefined],
  };
  for (const [name, [deploys, number]] of Object.entries(cases))
    it(name, () => assert.equal(standingFailure(deploys, (id) => id !== 'gone')?.number, number));
});
