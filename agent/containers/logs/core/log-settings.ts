import type { LogDriver } from '../../../../lib/domain/container-spec.ts';
import { localLogOptionNames } from '../../../../lib/validation/local-log-options.ts';
import {
  expandLogTag,
  type LogReceiver,
  type LogTagValues,
  parseLogDriver,
} from '../../../../lib/validation/log-driver.ts';
import type { ContainerLog } from '../../executor/executor.ts';

/** The default driver of a node: files of bounded size. */
export const DEFAULT_LOG_DRIVER: LogDriver = { name: 'json-file', options: {} };

export interface LogSettings {
  /** How the keeper stores the output. */
  readonly log: ContainerLog;
  readonly receiver: LogReceiver | null;
  /** The tag with its placeholders. */
  readonly tag: string;
}

/** Returns the container's log driver, or else the node's. If both are the same driver, their options are merged. */
export function effectiveLogDriver(containerDriver: LogDriver | undefined, nodeDriver: LogDriver): LogDriver {
  if (containerDriver === undefined) return nodeDriver;
  if (containerDriver.name !== nodeDriver.name) return containerDriver;
  return { name: containerDriver.name, options: { ...nodeDriver.options, ...containerDriver.options } };
}

/** Returns how a container's output is stored and forwarded. Throws INVALID_ARGUMENT for an unknown driver. */
export function logSettings(
  containerDriver: LogDriver | undefined,
  nodeDriver: LogDriver = DEFAULT_LOG_DRIVER,
): LogSettings {
  const driver = effectiveLogDriver(containerDriver, nodeDriver);
  const { files, receiver, tag } = parseLogDriver('log', driver, localLogOptionNames(driver.name));
  if (files === null) return { log: { kind: 'none' }, receiver, tag };
  return { log: { kind: 'json-file', ...files }, receiver, tag };
}

/** Fills in placeholders such as `{{.Name}}`. */
export function logTag(settings: LogSettings, values: LogTagValues): string {
  return expandLogTag(settings.tag, values);
}
