import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { command } from './command.ts';
import { type Lacking, obtainPackage } from './packages.ts';
import { policyText } from './selinux-policy.ts';

/** Security modules of the kernel with their own tests. */
export const SECURITY_MODULES = ['apparmor', 'selinux'] as const;
export type SecurityModule = (typeof SECURITY_MODULES)[number];
/** Maps paths on this machine to paths in the test machine. */
type Files = Readonly<Record<string, string>>;

/** True if `filter`, a part of a path, selects the tests of this module. */
export function isModule(filter: string, module: SecurityModule): boolean {
  return filter.replace(/\.test$/, '') === `vm/${module}`;
}

/** The newest policy format that kernels of Debian 12 support. */
const POLICY_VERSION = '33';
/** The file in which distributions define the labels of containers. */
const CONTEXTS = `process = "system_u:system_r:container_t:s0"
file = "system_u:object_r:container_file_t:s0"
ro_file = "system_u:object_r:container_ro_file_t:s0"
`;

/** Compiles a small policy. Debian's policy would need labels on all files, as in `systems/`. */
function compilePolicy(cache: string): Files | Lacking {
  const compiler = obtainPackage(cache, 'secilc');
  if (typeof compiler !== 'string') return compiler;
  const folder = join(cache, 'selinux');
  mkdirSync(folder, { recursive: true });
  const texts = { 'policy.cil': policyText(), config: 'SELINUXTYPE=test\n', lxc_contexts: CONTEXTS };
  for (const [name, text] of Object.entries(texts)) writeFileSync(join(folder, name), text);
  const output = ['-c', POLICY_VERSION, '-f', '/dev/null', '-o', join(folder, 'policy')];
  command(join(compiler, 'usr/bin/secilc'), [...output, join(folder, 'policy.cil')]);
  return {
    [join(folder, 'policy')]: '/etc/selinux/test/policy',
    [join(folder, 'config')]: '/etc/selinux/config',
    [join(folder, 'lxc_contexts')]: '/etc/selinux/test/contexts/lxc_contexts',
  };
}

/** Returns the files that the test machine needs for the module. */
export function filesOfModule(cache: string, module: SecurityModule): Files | Lacking {
  if (module === 'selinux') return compilePolicy(cache);
  const folder = obtainPackage(cache, module);
  if (typeof folder !== 'string') return folder;
  return { [join(folder, 'sbin/apparmor_parser')]: '/usr/sbin/apparmor_parser' };
}
