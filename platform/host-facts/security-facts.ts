import { open } from 'node:fs/promises';
import {
  type ContainerContexts,
  contextsOf,
  contextText,
  parseContext,
  type SelinuxContext,
  SKEP_CONTEXTS,
} from '../../lib/containers/security-modules.ts';
import type { AppArmorFacts, SelinuxFacts } from '../../lib/host-check/host-facts.ts';
import { pathExists } from '../files.ts';
import { runUntilExit } from '../run-program.ts';
import { textOrNull } from './text-or-null.ts';

const POLICY_FOLDER = '/sys/kernel/security/apparmor';
/** The program that loads profiles. It is found through PATH, because its location differs between systems. */
export const PROFILE_LOADER = 'apparmor_parser';
const LOADER_TIMEOUT_MS = 10_000;

/** Returns the loaded profiles; null without AppArmor or the right to read them. */
export async function readLoadedProfiles(): Promise<string | null> {
  return textOrNull(`${POLICY_FOLDER}/profiles`);
}

async function hasLoader(): Promise<boolean> {
  const options = { timeoutMs: LOADER_TIMEOUT_MS };
  const end = await runUntilExit(PROFILE_LOADER, ['--version'], options).catch(() => null);
  return end?.code === 0;
}

/** Returns the facts about AppArmor; null if it is disabled or not accessible. */
export async function readAppArmor(): Promise<AppArmorFacts | null> {
  const enabled = await textOrNull('/sys/module/apparmor/parameters/enabled');
  if (enabled?.startsWith('Y') !== true) return null;
  // In some containers, AppArmor is on but not accessible. Programs there are confined like the container.
  return (await pathExists(POLICY_FOLDER)) ? { hasLoader: await hasLoader() } : null;
}

const SELINUX = '/sys/fs/selinux';
const CONFIGURATION = '/etc/selinux';
const ANSWER_BYTES = 256;

/** Queries the kernel's policy through one of its files; null when it refuses. */
async function queryPolicy(file: string, query: string): Promise<string | null> {
  const handle = await open(`${SELINUX}/${file}`, 'r+').catch(() => null);
  if (handle === null) return null;
  try {
    await handle.write(query);
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(ANSWER_BYTES), 0, ANSWER_BYTES, 0);
    return buffer.toString('utf8', 0, bytesRead);
  } catch {
    return null;
  } finally {
    await handle.close();
  }
}

/** Reports whether the policy allows an access. A permission that the policy does not define is allowed. */
async function allows(source: string, target: string, kind: string, permission: string): Promise<boolean> {
  const [index, bitNumber] = await Promise.all([
    textOrNull(`${SELINUX}/class/${kind}/index`),
    textOrNull(`${SELINUX}/class/${kind}/perms/${permission}`),
  ]);
  if (index === null || bitNumber === null) return true;
  const answer = await queryPolicy('access', `${source} ${target} ${index.trim()}`);
  const allowed = Number.parseInt(answer?.split(' ')[0] ?? '', 16);
  return ((allowed >>> (Number(bitNumber) - 1)) & 1) === 1;
}

/** Some policies name contexts for containers but do not define them. */
async function isKnown({ program, file, layer }: ContainerContexts): Promise<boolean> {
  const answers = await Promise.all(
    [program, file, layer].map((context) => queryPolicy('context', contextText(context))),
  );
  return answers.every((answer) => answer !== null);
}

async function readContexts(): Promise<ContainerContexts | undefined> {
  const [, type] =
    /^\s*SELINUXTYPE\s*=\s*"?([\w.-]+)/m.exec((await textOrNull(`${CONFIGURATION}/config`)) ?? '') ?? [];
  const texts = await Promise.all([
    textOrNull('/usr/share/containers/selinux/contexts'),
    type === undefined ? null : textOrNull(`${CONFIGURATION}/${type}/contexts/lxc_contexts`),
  ]);
  return contextsOf(texts.find((text) => text !== null) ?? '');
}

/**
 * Reports whether a daemon with the SELinux type of this process can start containers with this context, and whether they
 * can use its pipes. An administrator who runs the check has another user and role than the daemon, so only the type counts.
 */
async function canStart(context: SelinuxContext): Promise<boolean> {
  const program = contextText(context);
  const daemon = contextText({ ...context, type: parseContext(await readProcessLabel())?.type ?? '' });
  const answers = await Promise.all([
    allows(daemon, program, 'process', 'transition'),
    allows(program, daemon, 'fd', 'use'),
    allows(program, daemon, 'fifo_file', 'write'),
  ]);
  return answers.every((allowed) => allowed);
}

/** Returns the security label of this process. Without an SELinux policy, it is not a full user:role:type. */
async function readProcessLabel(): Promise<string> {
  return ((await textOrNull('/proc/self/attr/current')) ?? '').replace(/\0$/, '').trim();
}

/** Reports whether SELinux is on and has a policy, enforcing or not. */
export async function hasSelinux(): Promise<boolean> {
  return (
    (await textOrNull(`${SELINUX}/enforce`)) !== null && parseContext(await readProcessLabel()) !== undefined
  );
}

export async function readSelinux(): Promise<SelinuxFacts | null> {
  if (!(await hasSelinux())) return null;
  let known: ContainerContexts | null = null;
  // Debian 13 defines contexts for other container engines, which this process may not be allowed to use.
  for (const contexts of [await readContexts(), SKEP_CONTEXTS]) {
    if (contexts === undefined || !(await isKnown(contexts))) continue;
    if (await canStart(contexts.program)) return { contexts, canStart: true };
    known ??= contexts;
  }
  const isEnforcing = (await textOrNull(`${SELINUX}/enforce`))?.trim() === '1';
  return { contexts: known, canStart: known !== null && !isEnforcing };
}
