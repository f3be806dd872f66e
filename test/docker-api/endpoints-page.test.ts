import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it } from 'node:test';
import { endpointsPage } from '../../docker-api/endpoints-page.ts';
import { MISSING_ROUTES } from '../../docker-api/missing-routes.ts';
import { ROUTES } from '../../docker-api/routes.ts';
import { projectRoot } from '../../platform/project.ts';

it('docs/reference/docker-api.md lists all endpoints (otherwise run npm run docs)', async () => {
  const page = await readFile(join(projectRoot(), 'docs/reference/docker-api.md'), 'utf8');
  assert.equal(page, endpointsPage(ROUTES, MISSING_ROUTES));
});

it('all endpoints have different addresses', () => {
  const addresses = [...ROUTES, ...MISSING_ROUTES].map(({ method, path }) => `${method} ${path}`);
  assert.deepEqual(addresses.toSorted(), [...new Set(addresses)].toSorted());
});
