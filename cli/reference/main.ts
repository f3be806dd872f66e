// Writes the generated pages of the manual: `npm run docs`.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { endpointsPage } from '../../docker-api/endpoints-page.ts';
import { MISSING_ROUTES } from '../../docker-api/missing-routes.ts';
import { ROUTES } from '../../docker-api/routes.ts';
import { DEFINITIONS } from '../../metrics/definitions.ts';
import { metricsPage } from '../../metrics/metrics-page.ts';
import { projectRoot } from '../../platform/project.ts';
import { wholeProgram } from '../program.ts';
import { processTerminal } from '../terminal.ts';
import { commandsPage } from './commands-page.ts';
import { stackKeysPage } from './stack-keys-page.ts';

const folder = join(projectRoot(), 'docs');
await writeFile(join(folder, 'reference/commands.md'), commandsPage(await wholeProgram(processTerminal())));
await writeFile(join(folder, 'reference/stack-keys.md'), stackKeysPage());
await writeFile(join(folder, 'reference/docker-api.md'), endpointsPage(ROUTES, MISSING_ROUTES));
await writeFile(join(folder, 'operate/metrics.md'), metricsPage(DEFINITIONS));
