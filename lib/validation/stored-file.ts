import type { ContainerSpec } from '../domain/container-spec.ts';
import type { FileKind, FileReference, FileSpec } from '../domain/objects.ts';
import { MAX_CONFIG_BYTES, MAX_SECRET_BYTES, pathInContainer } from '../services/file-versions.ts';
import { templateFault } from '../services/task-template.ts';
import { requireLabels } from '../text/names.ts';
import { normalizePath } from '../text/normalize-path.ts';
import { invalid, quote, requireInteger, requireOneOf, requireText } from '../text/requirements.ts';

/** Docker's limit (swarmkit, manager/controlapi/common.go). */
const MAX_NAME_LENGTH = 64;
const NAME_PATTERN = /^[a-zA-Z0-9](?:[a-zA-Z0-9_.-]*[a-zA-Z0-9])?$/;
const MAX_MODE_BITS = 0o7777;
/** The highest ID of a user or group. The kernel reserves the next number. */
const MAX_ID = 2 ** 32 - 2;
/** Each secret or config is a bind mount, and the keeper supports at most 128 mounts per container. */
export const MAX_FILES = 100;

function validateTemplate(subject: string, kind: FileKind, driver: string, data: Uint8Array): void {
  if (kind === 'secret') throw invalid(subject, 'only configs can be templates');
  if (driver !== 'golang') throw invalid(subject, `unknown template driver ${quote(driver)}`, 'use golang');
  const fault = templateFault(new TextDecoder().decode(data), {});
  if (fault !== undefined) throw invalid(subject, fault.message, fault.help);
}

/** Validates a new secret or config. Throws INVALID_ARGUMENT; the message never contains a secret's content. */
export function validateStoredFile(kind: FileKind, spec: FileSpec, data: Uint8Array): void {
  const { name, labels, templateDriver } = spec;
  if (name === '') throw invalid(kind, 'the name is missing');
  if (name.length > MAX_NAME_LENGTH || !NAME_PATTERN.test(name)) {
    throw invalid(
      kind,
      `invalid name ${quote(name)}`,
      `use at most ${MAX_NAME_LENGTH} letters, digits, "-", "_" and ".", starting and ending with a letter or digit`,
    );
  }
  const subject = `${kind} ${quote(name)}`;
  requireLabels(subject, 'labels', labels);
  if (templateDriver !== undefined) validateTemplate(subject, kind, templateDriver, data);
  const maxBytes = kind === 'secret' ? MAX_SECRET_BYTES : MAX_CONFIG_BYTES;
  if (data.length === 0) throw invalid(subject, 'the content is empty');
  if (data.length > maxBytes) {
    throw invalid(subject, `the content has ${data.length} bytes; a ${kind} can have at most ${maxBytes}`);
  }
}

function requireId(subject: string, what: string, text: string): void {
  if (/^\d{1,10}$/.test(text) && Number(text) <= MAX_ID) return;
  throw invalid(subject, `${what} must be a number from 0 to ${MAX_ID}, not ${quote(text)}`);
}

function validateOnChange(subject: string, file: string, { onChange, signal }: FileReference): void {
  if (onChange !== undefined)
    requireOneOf(subject, `on-change of ${file}`, onChange, ['restart', 'signal', 'none']);
  if (onChange === 'signal' && signal === undefined) {
    throw invalid(subject, `${file} needs a signal`, 'use on-change=signal=HUP');
  }
  if (signal !== undefined) requireSignal(subject, signal, `on-change of ${file}`);
}

function validateReference(subject: string, kind: FileKind, reference: FileReference): void {
  const { name, target, uid, gid, mode } = reference;
  if (name === '') throw invalid(subject, `the name of a ${kind} is missing`);
  const file = `the ${kind} ${quote(name)}`;
  requireText(subject, `the target of ${file}`, target);
  if (target === '' || target.endsWith('/') || target.split('/').includes('..')) {
    throw invalid(subject, `invalid target ${quote(target)} of ${file}`, 'use the path of a file');
  }
  const path = pathInContainer(kind, reference);
  if (path === '/' || path === '/proc' || path.startsWith('/proc/')) {
    throw invalid(subject, `${file} cannot be mounted at ${quote(path)}`);
  }
  requireId(subject, `the uid of ${file}`, uid);
  requireId(subject, `the gid of ${file}`, gid);
  requireInteger(subject, `the mode of ${file}`, mode, { min: 0, max: MAX_MODE_BITS });
  validateOnChange(subject, file, reference);
}

export function validateFileReferences(
  subject: string,
  { secrets, configs, mounts }: Pick<ContainerSpec, 'secrets' | 'configs' | 'mounts'>,
): void {
  const all = [
    ...(secrets?.items ?? []).map((reference) => ({ kind: 'secret' as const, reference })),
    ...(configs?.items ?? []).map((reference) => ({ kind: 'config' as const, reference })),
  ];
  if (all.length > MAX_FILES) {
    throw invalid(subject, `${all.length} secrets and configs, more than the ${MAX_FILES} allowed`);
  }
  const taken = new Map(mounts.map(({ target }) => [normalizePath(target), 'a mount']));
  for (const { kind, reference } of all) {
    validateReference(subject, kind, reference);
    const path = pathInContainer(kind, reference);
    const other = taken.get(path);
    const file = `the ${kind} ${quote(reference.name)}`;
    if (other !== undefined) {
      throw invalid(
        subject,
        `${file} and ${other} have the same target ${quote(path)}`,
        'choose another target for one of them',
      );
    }
    taken.set(path, file);
  }
}

/** The names in capabilities(7), without `CAP_`. */
const CAPABILITIES: ReadonlySet<string> = new Set(
  (
    'CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE ' +
    'NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT ' +
    'SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE ' +
    'AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ ' +
    'PERFMON BPF CHECKPOINT_RESTORE'
  ).split(' '),
);

/** The names in signal(7), without `SIG`. */
const SIGNALS: ReadonlySet<string> = new Set(
  (
    'ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT SEGV STKFLT STOP SYS ' +
    'TERM TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ RTMIN RTMAX'
  ).split(' '),
);
const MAX_SIGNAL = 64;
/** Signals between SIGRTMIN (34) and SIGRTMAX (64). */
const MAX_REALTIME_OFFSET = 30;

/** Throws unless the text is `ALL` or a capability with its prefix, `CAP_NET_ADMIN`. */
export function requireCapability(subject: string, option: string, capability: string): void {
  if (capability === 'ALL') return;
  if (capability.startsWith('CAP_') && CAPABILITIES.has(capability.slice('CAP_'.length))) return;
  throw invalid(
    subject,
    `${option}: unknown capability ${quote(capability)}`,
    'for example: CAP_NET_ADMIN, or ALL',
  );
}

function isSignal(text: string): boolean {
  if (/^\d{1,2}$/.test(text)) return Number(text) >= 1 && Number(text) <= MAX_SIGNAL;
  const name = text.toUpperCase().replace(/^SIG/, '');
  const realtime = /^RT(?:MIN\+|MAX-)(\d{1,2})$/.exec(name);
  return realtime === null ? SIGNALS.has(name) : Number(realtime[1]) <= MAX_REALTIME_OFFSET;
}

/** Throws unless the text is a signal: `SIGTERM`, `TERM`, `15` or `SIGRTMIN+3`. */
export function requireSignal(subject: string, signal: string, what = 'stop-signal'): void {
  if (!isSignal(signal)) {
    throw invalid(subject, `${what}: unknown signal ${quote(signal)}`, 'for example: SIGTERM, SIGINT or 15');
  }
}
