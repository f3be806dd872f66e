// HAProxy has one counter for all statuses of 1xx. Only 101 is an answer: a task can hang after early hints.

import type { TaskActivity } from './silent-tasks.ts';
import { section } from './syntax.ts';

export const SWITCHES_TABLE = section('backend :switches', [
  'stick-table type string len 128 size 10k expire 1d store conn_cnt',
]);

/** For each backend that leads to tasks. */
export const COUNT_SWITCH_LINE = 'http-response track-sc0 srv_name table :switches if { status 101 }';

export const SHOW_SWITCHES_COMMAND = 'show table :switches';

/** Adds the answers with the status 101, from the answers of workers to {@link SHOW_SWITCHES_COMMAND}. */
export function withSwitches(
  activity: ReadonlyMap<string, TaskActivity>,
  tables: string,
): ReadonlyMap<string, TaskActivity> {
  const tasks = new Map(activity);
  for (const [, name = '', count] of tables.matchAll(/ key=(\S+) .* conn_cnt=(\d+)/g)) {
    const task = tasks.get(name);
    if (task !== undefined) tasks.set(name, { ...task, responses: task.responses + Number(count) });
  }
  return tasks;
}
