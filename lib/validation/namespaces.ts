import type { ContainerSpec } from '../domain/container-spec.ts';
import { invalid, listOr, quote } from '../text/requirements.ts';
import { isNetworkSysctl } from './process-options.ts';

/** The prefix before a reference to another container. */
export const CONTAINER_MODE = 'container:';

type NamespaceFields = Pick<
  ContainerSpec,
  'pidMode' | 'ipcMode' | 'utsMode' | 'usernsMode' | 'hostname' | 'privileged' | 'sysctls'
>;

interface ModeRule {
  readonly option: string;
  readonly words: readonly string[];
  /** Whether the mode `container:NAME` exists. */
  readonly joins: boolean;
}

const PID: ModeRule = { option: 'pid', words: ['host'], joins: true };
const IPC: ModeRule = { option: 'ipc', words: ['private', 'shareable', 'none', 'host'], joins: true };
const UTS: ModeRule = { option: 'uts', words: ['host'], joins: false };
const USERNS: ModeRule = { option: 'userns', words: ['host', 'private'], joins: false };

/** Returns the reference in `container:REFERENCE`; undefined for other modes. */
export function joinedReference(mode: string | undefined): string | undefined {
  return mode?.startsWith(CONTAINER_MODE) === true ? mode.slice(CONTAINER_MODE.length) : undefined;
}

function checkMode(subject: string, rule: ModeRule, mode: string | undefined, allowContainer: boolean): void {
  if (mode === undefined || rule.words.includes(mode)) return;
  const reference = joinedReference(mode);
  if (rule.joins && reference !== undefined && !allowContainer) {
    throw invalid(
      subject,
      `${rule.option} ${quote(mode)} cannot be used with services: the other container is only on one node`,
      'use a single container: skep run',
    );
  }
  if (rule.joins && reference !== undefined && reference !== '') return;
  const words = rule.joins && allowContainer ? [...rule.words, 'container:NAME'] : rule.words;
  throw invalid(subject, `${rule.option} must be ${listOr(words)}, not ${quote(mode)}`);
}

/** Validates the namespace modes. `allowContainer` permits `container:NAME`. Throws INVALID_ARGUMENT. */
export function validateNamespaces(
  subject: string,
  container: NamespaceFields,
  { allowContainer }: { readonly allowContainer: boolean },
): void {
  const { pidMode, ipcMode, utsMode, usernsMode, hostname, privileged, sysctls } = container;
  checkMode(subject, PID, pidMode, allowContainer);
  checkMode(subject, IPC, ipcMode, allowContainer);
  checkMode(subject, UTS, utsMode, allowContainer);
  checkMode(subject, USERNS, usernsMode, allowContainer);
  if (utsMode === 'host' && hostname !== undefined) {
    throw invalid(subject, 'uts host and hostname conflict: the container uses the host name of the node');
  }
  const ipcSetting = Object.keys(sysctls).find((name) => !isNetworkSysctl(name));
  if (ipcMode === 'host' && ipcSetting !== undefined) {
    throw invalid(subject, `sysctl ${ipcSetting} is not allowed with ipc host: it would change the node`);
  }
  if (usernsMode !== 'private') return;
  const [conflict] = [
    ...(privileged === true ? ['privileged'] : []),
    ...(pidMode === 'host' ? ['pid host'] : []),
    ...(ipcMode === 'host' ? ['ipc host'] : []),
  ];
  if (conflict !== undefined) {
    throw invalid(
      subject,
      `userns private and ${conflict} conflict: mapped users cannot share namespaces of the node`,
    );
  }
}
