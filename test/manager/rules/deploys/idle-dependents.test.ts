import assert from 'node:assert/strict';
import { it } from 'node:test';
import { OR_BACK, openApplication } from './application.ts';

function fileOf(tag: string) {
  return {
    services: {
      migrate: { image: `db:${tag}`, command: ['migrate'], restart: 'no' },
      report: {
        image: 'report:1',
        command: ['report'],
        'x-schedule': '0 * * * *',
        depends_on: { migrate: { condition: 'service_completed_successfully' } },
      },
    },
  };
}

for (const [then, options] of [
  ['stays', {}],
  ['is rolled back', OR_BACK],
] as const) {
  it(`a schedule has its first run after a later migration that fails and ${then}`, async () => {
    const app = openApplication();
    assert.equal((await app.deployBriefly(fileOf('1')))?.state, 'succeeded');
    assert.equal((await app.deploy(fileOf('unmigrated'), options)).state, 'failed');
    app.moveClock(3_600_000);
    app.wait();
    assert.ok(app.starts.includes('report report:1'));
  });
}
