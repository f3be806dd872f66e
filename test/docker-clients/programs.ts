import { existsSync } from 'node:fs';
import { join } from 'node:path';

import { projectRoot } from '../../platform/project.ts';
import { skip as needsRoot } from '../cluster/test-cluster.ts';

/** The path of a third-party program, which scripts/docker-clients.sh installs. */
export function clientProgram(name: 'prometheus' | 'promtool' | 'go-program'): string {
  return join(projectRoot(), 'build', 'docker-clients', name);
}

/** Returns the reason to skip tests of a third-party program, or false. */
export function whyNot(name: Parameters<typeof clientProgram>[0]): string | false {
  if (needsRoot !== false) return needsRoot;
  return existsSync(clientProgram(name)) ? false : `there is no ${name}: sh scripts/setup.sh test`;
}
