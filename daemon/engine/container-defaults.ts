import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
import {
  type AccountFiles,
  remapOf,
  rootIdMap,
} from '../../agent/containers/executor/core/subordinate-ids.ts';
import { checkIdMap } from '../../agent/containers/executor/core/user-namespace-plan.ts';
import type { ContainerDefaults } from '../../agent/launch/request/node-options.ts';
import { parseSeccompProfile, UNCONFINED } from '../../lib/containers/seccomp-profile.ts';
import { ensureError, SkepError } from '../../lib/errors.ts';
import { createByteGatherer, decodeUserText } from '../../lib/text/user-text.ts';
import type { DaemonOptions } from '../options/options.ts';

type DefaultOptions = Pick<DaemonOptions, 'noNewPrivileges' | 'seccompProfile' | 'usernsRemap'>;

async function readText(path: string): Promise<string> {
  const gatherer = createByteGatherer('the file');
  for await (const piece of createReadStream(path)) gatherer.add(piece);
  return decodeUserText(gatherer.bytes(), 'the file');
}

async function readProfile(option: string): Promise<string | undefined> {
  if (option === '') return undefined;
  if (option === UNCONFINED) return UNCONFINED;
  try {
    const text = await readText(option);
    parseSeccompProfile(text);
    return text;
  } catch (thrown) {
    throw new SkepError('INVALID_ARGUMENT', `--seccomp-profile ${option}: ${ensureError(thrown).message}`, {
      help: 'use the path of a JSON seccomp profile, or unconfined',
      cause: thrown,
    });
  }
}

async function readAccounts(): Promise<AccountFiles> {
  const read = (path: string) => readFile(path, 'utf8').catch(() => '');
  const [subuid, subgid, passwd, group] = await Promise.all([
    read('/etc/subuid'),
    read('/etc/subgid'),
    read('/etc/passwd'),
    read('/etc/group'),
  ]);
  return { subuid, subgid, passwd, group };
}

/**
 * Reads the daemon's security defaults for containers. Throws INVALID_ARGUMENT or FAILED_PRECONDITION if this node
 * cannot apply them, so that the daemon never starts without the requested restrictions.
 */
export async function readContainerDefaults(options: DefaultOptions): Promise<ContainerDefaults> {
  const accounts = await readAccounts();
  const seccompProfile = await readProfile(options.seccompProfile);
  const base = {
    noNewPrivileges: options.noNewPrivileges,
    ...(seccompProfile === undefined ? {} : { seccompProfile }),
  };
  if (options.usernsRemap !== '') {
    const idMap = remapOf(options.usernsRemap, accounts);
    checkIdMap(idMap);
    return { ...base, idMap, privateIdMap: idMap };
  }
  const privateIdMap = rootIdMap(accounts);
  if (privateIdMap === undefined) return base;
  checkIdMap(privateIdMap);
  return { ...base, privateIdMap };
}
