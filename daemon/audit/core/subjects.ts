// What an entry says about a request. Only the fields that are named here are read, so a new field stays out of the log.

import type { Labels } from '../../../lib/domain/objects.ts';
import { ownEntry } from '../../../lib/same-data.ts';
import { isRecord, type JsonRecord } from '../../../lib/text/json-fields.ts';
import { STACK_LABEL } from '../../../lib/text/labels.ts';
import { type Method, methodName } from '../../../proto/method.ts';

/** The object of a call. */
export interface Subject {
  readonly kind: string;
  /** Empty if the request names none. */
  readonly name: string;
  /** True if `name` may be an ID, or a part of one. */
  readonly isReference: boolean;
  readonly stack: string;
  /** The service of a container. */
  readonly service: string;
  readonly details: Labels;
  /** Absent = that of the method. */
  readonly verb?: string;
}

const VERBS: Readonly<Record<string, string>> = {
  RollBackService: 'rollback',
  RollBackStack: 'rollback',
  BackUpVolume: 'backup',
  BackUpSwarm: 'backup',
  CancelSwarmBackup: 'cancel-backup',
  UnscheduleSwarmBackup: 'unschedule-backup',
  RemoveSwarmBackups: 'remove-backups',
  DismissBackupHint: 'dismiss-hint',
  CancelRestore: 'cancel-restore',
  TakeOver: 'take-over',
  BackupKey: 'key',
  SwarmInit: 'init',
  SwarmJoin: 'join',
  SwarmLeave: 'leave',
  SwarmUnlock: 'unlock',
  SwarmRestore: 'restore',
  IssueCertificate: 'admit',
  GetUnlockKey: 'read-key',
  CopyFrom: 'copy-from',
  CopyTo: 'copy-to',
};

export function verbOf(method: Method): string {
  const name = methodName(method);
  return ownEntry(VERBS, name) ?? (/^[A-Z][a-z]*/.exec(name)?.[0] ?? name).toLowerCase();
}

type Reveals = (response: JsonRecord) => boolean;

/** The reads that hand out keys or data, with a test of their first response. */
const REVEALING: Readonly<Record<string, Reveals>> = {
  GetUnlockKey: () => true,
  SaveBackup: () => true,
  ReadBackupFile: () => true,
  CopyFrom: () => true,
  Save: () => true,
  GetFile: ({ data }) => data instanceof Uint8Array && data.length > 0,
  GetCluster: ({ joinTokens }) => isRecord(joinTokens) && Object.values(joinTokens).some(Boolean),
};

export function revealsOf(method: Method): Reveals | undefined {
  return ownEntry(REVEALING, methodName(method));
}

/** Returns the verb of a read that has handed something out. */
export function revealingVerbOf(method: Method): string {
  return ownEntry({ GetFile: 'read', GetCluster: 'read-tokens' }, methodName(method)) ?? verbOf(method);
}

export function isTerminalMethod(method: Method): boolean {
  return ['Exec', 'Attach'].includes(methodName(method));
}

/** The fields in which some requests wrap their content. */
const WRAPPERS = ['exec', 'attach', 'header', 'backup', 'context'];
const NAMES = ['volume', 'name', 'network', 'target'];
const DETAILS = `force signal suspended full number rollback prune commit role readOnly rotateWorkerToken
  rotateManagerToken rotateUnlockKey forceNewCluster node toNode fromNode into snapshot path container source all volumes
  privileged tty user branch of isCommon`.split(/\s+/);
const LIMITS = ['memoryBytes', 'nanoCpus', 'tasks', 'defaultMemoryBytes', 'defaultNanoCpus'];

const fieldsOf = (value: unknown): JsonRecord => (isRecord(value) ? value : {});
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');
const firstText = (values: readonly unknown[]): string => values.map(textOf).find(Boolean) ?? '';
const itemsOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

function kindOf(method: Method, request: JsonRecord): string {
  const { target } = method.rule;
  if (methodName(method).startsWith('Swarm')) return 'swarm';
  if (target === 'file') return request.kind === 'config' ? 'config' : 'secret';
  if (target === 'alert') return methodName(method).includes('Silence') ? 'silence' : 'channel';
  if (target !== 'account') return target;
  return (
    /(User|Token|Grant|Share|Owner|Context|Dashboard|SignOn)s?$/
      .exec(methodName(method))?.[1]
      ?.toLowerCase() ?? target
  );
}

function rightText(right: unknown): string {
  const { role, stack, service, terminal } = fieldsOf(right);
  const scope = textOf(stack) ? `stack ${stack}` : textOf(service) ? `service ${service}` : 'the swarm';
  return `${textOf(role)} of ${scope}${terminal === true ? ' with terminal' : ''}`;
}

function detailsOf(request: JsonRecord): Labels {
  const details: Record<string, string> = {};
  for (const name of DETAILS) {
    const value = request[name];
    if (value && typeof value !== 'object') details[name] = String(value);
  }
  for (const name of LIMITS) {
    const amount = fieldsOf(request.limits)[name];
    if (typeof amount === 'number') details[name] = String(amount);
  }
  // Arguments may be passwords, and so may a first word such as `KEY=value`.
  const program = textOf(itemsOf(request.argv)[0]);
  if (/^[\w./-]{1,64}$/.test(program)) details.program = program;
  const rights = request.right === undefined ? itemsOf(request.rights) : [request.right];
  if (rights.length > 0) details.rights = rights.map(rightText).join(', ');
  if (isRecord(request.grantee)) details.grantee = textOf(request.grantee.kind);
  if (textOf(fieldsOf(request.spec).issuer).match(/^https:[^@?#]*$/))
    details.issuer = textOf(fieldsOf(request.spec).issuer);
  // The user or the query of an address may be a token.
  if (textOf(request.url) !== '')
    details.url = textOf(request.url)
      .replace(/^(\w+:\/\/)?.*@/s, '$1')
      .replace(/\?.*/s, '');
  const image = textOf(fieldsOf(fieldsOf(request.spec).container).image);
  if (image !== '') details.image = image;
  return details;
}

/** Describes a request, or the first message of a stream. */
export function subjectOf(method: Method, message: unknown): Subject {
  const outer = fieldsOf(message);
  const request = { ...outer, ...WRAPPERS.map((name) => outer[name]).find(isRecord) };
  const spec = fieldsOf(request.spec);
  const kind = kindOf(method, request);
  const named = firstText([
    itemsOf(request.references)[0],
    // The network and the target of a build do not name it.
    ...(request.dockerfile === undefined ? NAMES : []).map((name) => request[name]),
    ...[spec.name, spec.volume, fieldsOf(request.grantee).name],
  ]);
  // The reference of a call for the volume of a node names the node.
  const isAtNode = method.rule.place === 'named-node' && kind !== 'node';
  const reference = isAtNode ? '' : textOf(request.reference);
  const name = reference || (kind === 'swarm' ? '' : named);
  const label = fieldsOf(spec.labels ?? request.labels)[STACK_LABEL];
  const stack = kind === 'stack' ? name : firstText([label, request.stack, fieldsOf(request.right).stack]);
  const details = {
    method: methodName(method),
    ...detailsOf(request),
    ...(isAtNode ? { node: textOf(request.reference) } : {}),
    ...((reference || textOf(request.volume)) && textOf(request.name) !== ''
      ? { name: textOf(request.name) }
      : {}),
  };
  const isResumed = request.suspended === false && verbOf(method) === 'suspend';
  const isVerified = request.verify === true && verbOf(method) === 'restore';
  return {
    kind,
    name,
    isReference: reference !== '',
    stack,
    service: '',
    details,
    ...(isVerified ? { verb: 'verify' } : {}),
    ...(isResumed ? { verb: 'resume' } : {}),
  };
}
