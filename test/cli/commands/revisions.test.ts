import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ServiceRevision } from '../../../proto/messages.ts';
import { withDaemon } from '../daemon-double.ts';
import { sampleService } from '../sample-objects.ts';

const WEB = sampleService({});
const labelled = (tier: string) => ({ ...WEB.spec, labels: { tier } });
const SPECS = [labelled('back'), labelled('front'), labelled('front')];
const AT_MS = Date.parse('2026-01-02T03:04:05Z');

const revisions = SPECS.map((spec, place): ServiceRevision => {
  const [number, current] = [place + 4, place === 2];
  const { image } = spec.task.container;
  return { number, current, askedAtMs: AT_MS, author: 'm1', outcome: current ? 'pending' : 'ran', image };
});

/** Returns a cluster with revisions 4, 5 and 6 of a service, and records rollback requests. */
function cluster(known = revisions) {
  const requests: unknown[] = [];
  const control = {
    getService: async () => WEB,
    listNodes: async () => ({ nodes: [] }),
    listRevisions: async () => ({ revisions: known }),
    getRevision: async ({ number }: { number: number }) => ({
      ...(known.find((one) => one.number === number) ?? assert.fail(`no revision ${number}`)),
      spec: SPECS[number - 4] ?? WEB.spec,
    }),
    rollBackService: async (request: unknown) => {
      requests.push(request);
      return { service: WEB, warnings: [] };
    },
    planRollBack: async (request: unknown) => {
      requests.push(request);
      return { service: WEB, warnings: [], moves: [], cutShort: false };
    },
  };
  return { control, requests };
}

describe('skep service history', () => {
  const outputs: [string, RegExp][] = [
    ['', /^REVISION +CREATED +BY +IMAGE +OUTCOME\n6 \* +.* ago +m1 +web:1 +pending\n5 +.* ran\n4 +.* ran\n$/],
    ['-q', /^6\n5\n4\n$/],
    ['--format {{.Revision}}:{{.Current}}', /^6:true\n5:false\n4:false\n$/],
    ['--format json', /^\{"By":.*"CreatedAt":"2026-01-02.*"Revision":"6"\}\n.*\n.*\n$/],
  ];
  for (const [flags, expected] of outputs) {
    it(`lists the newest revision first: ${flags}`, async () => {
      await withDaemon({ control: cluster().control }, async ({ run }) => {
        const { exitCode, stdout } = await run(`service history web ${flags}`.trim().split(' '));
        assert.match(stdout, expected);
        assert.equal(exitCode, 0);
      });
    });
  }
});

describe('skep service diff', () => {
  const outcomes: [string, number, RegExp][] = [
    ['web', 0, /There are no differences between the revisions 5 and 6\./],
    ['web 4', 1, /^FIELD +REVISION 4 +REVISION 6\nService labels +tier=back +tier=front\n$/],
    ['web 5 4', 1, /^FIELD +REVISION 5 +REVISION 4\nService labels +tier=front +tier=back\n$/],
    ['web 4 5 --format {{.Before}}-{{.After}}', 1, /^4-5\n$/],
    ['web four', 2, /^$/],
  ];
  for (const [words, exitCode, expected] of outcomes) {
    it(`exits with 1 for differences and 2 for errors: ${words}`, async () => {
      await withDaemon({ control: cluster().control }, async ({ run }) => {
        const result = await run(['service', 'diff', ...words.split(' ')]);
        assert.match(result.stdout, expected);
        assert.equal(result.exitCode, exitCode, result.stderr);
      });
    });
  }

  it('explains that there is only one revision', async () => {
    await withDaemon({ control: cluster(revisions.slice(0, 1)).control }, async ({ run }) => {
      const { exitCode, stderr } = await run(['service', 'diff', 'web']);
      assert.match(stderr, /service "web" has only one revision/);
      assert.equal(exitCode, 2);
    });
  });
});

describe('skep service rollback --to', () => {
  const request = { reference: WEB.id, version: WEB.version, number: 4 };
  for (const command of ['service rollback --detach --to 4 web', 'service plan rollback --to 4 web']) {
    it(`sends the revision number: ${command}`, async () => {
      const { control, requests } = cluster();
      await withDaemon({ control }, async ({ run }) => {
        const { exitCode, stderr } = await run(command.split(' '));
        assert.deepEqual([exitCode, stderr], [0, '']);
        assert.deepEqual(requests, [request]);
      });
    });
  }

  it('refuses an invalid number', async () => {
    const { control, requests } = cluster();
    await withDaemon({ control }, async ({ run }) => {
      const { stderr } = await run(['service', 'rollback', '--to', '0', 'web']);
      assert.match(stderr, /invalid revision "0"/);
      assert.deepEqual(requests, []);
    });
  });
});
