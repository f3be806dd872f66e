import type { Command } from 'commander';
import { tryOr } from '../../lib/errors.ts';
import { parseByteCount } from '../../lib/text/units.ts';
import { type LogReceiver, parseLogDriver } from '../../lib/validation/log-driver.ts';

/** The smallest of the files must have room for the largest entry. */
const MIN_BYTES = 10 * 1024 * 1024;

export interface AuditSettings {
  /** The size of all files together. */
  readonly maxBytes: number;
  readonly receiver: LogReceiver | null;
}

export function addAuditOptions(command: Command): Command {
  return command
    .option('--audit-max-size <size>', 'size of the audit log of this node, at least 10m', '100m')
    .option(
      '--audit-syslog <address>',
      'also send the audit log to udp://HOST, tcp://HOST or unix:///PATH',
      '',
    );
}

/** Exits when the options are invalid. */
export function auditSettingsOf(command: Command): AuditSettings {
  const { auditMaxSize, auditSyslog } = command.opts<{ auditMaxSize: string; auditSyslog: string }>();
  const maxBytes = parseByteCount(auditMaxSize) ?? 0;
  if (maxBytes < MIN_BYTES)
    command.error(`--audit-max-size ${auditMaxSize}: expected a size of at least 10m`);
  if (auditSyslog === '') return { maxBytes, receiver: null };
  const driver = {
    name: 'syslog',
    options: { 'syslog-address': auditSyslog, 'syslog-facility': 'authpriv' },
  };
  const receiver = tryOr(() => parseLogDriver('--audit-syslog', driver).receiver, null);
  if (receiver === null)
    command.error(
      `--audit-syslog ${auditSyslog}: expected udp://HOST[:PORT], tcp://HOST[:PORT] or unix:///PATH`,
    );
  return { maxBytes, receiver };
}
