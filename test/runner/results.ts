import { relative } from 'node:path';
import { spec, type TestEvent } from 'node:test/reporters';

import type { JobEnd } from './run-jobs.ts';
import type { Times } from './times.ts';

/** The results of all tests, and the duration of each file. */
export interface Results {
  readonly passed: number;
  readonly failed: number;
  readonly skipped: number;
  readonly times: Times;
}

/** Returns whether an event belongs to the summary that node:test adds for each process. */
function isSummary({ type, data }: TestEvent): boolean {
  return type === 'test:diagnostic' && data.file === undefined;
}

/** Makes a file without tests a failure. node:test reports such a file as a test that passed. */
function requireTests(event: TestEvent): TestEvent {
  if (event.type !== 'test:pass' || !event.data.name.endsWith('.test.js')) return event;
  const error = new Error('the file ended without running a test');
  const details = { ...event.data.details, error };
  return { type: 'test:fail', data: { ...event.data, details } } as TestEvent;
}

/** Prints the tests of parallel processes one after another, and counts them. */
export class ResultWriter {
  readonly #folder: string;
  readonly #reporter = new spec();
  readonly #counts = { passed: 0, failed: 0, skipped: 0 };
  readonly #times = new Map<string, number>();

  /** Names test files by their path below `folder`. */
  constructor(folder: string, output: NodeJS.WritableStream) {
    this.#folder = folder;
    this.#reporter.pipe(output, { end: false });
  }

  add({ job, seconds, events }: JobEnd): void {
    for (const event of events.map(requireTests)) {
      if (!isSummary(event)) this.#reporter.write(event);
      if (event.type === 'test:pass' || event.type === 'test:fail') this.#count(event);
    }
    const [file = ''] = job.files;
    if (job.files.length === 1) this.#times.set(file, seconds);
    else for (const event of events) this.#addTime(event);
  }

  #count({ type, data }: Extract<TestEvent, { type: 'test:pass' | 'test:fail' }>): void {
    if (data.details.type === 'suite') return;
    if (type === 'test:fail') this.#counts.failed++;
    else if (data.skip === undefined) this.#counts.passed++;
    else this.#counts.skipped++;
  }

  /** The duration of a file in a shared process is the sum of its tests. */
  #addTime({ type, data }: TestEvent): void {
    if ((type !== 'test:pass' && type !== 'test:fail') || data.nesting > 0) return;
    const file = relative(this.#folder, data.file ?? '');
    this.#times.set(file, (this.#times.get(file) ?? 0) + data.details.duration_ms / 1_000);
  }

  /** Prints the failures again at the end. */
  async end(): Promise<Results> {
    const written = new Promise((resolve) => this.#reporter.on('end', resolve));
    this.#reporter.end();
    await written;
    return { ...this.#counts, times: this.#times };
  }
}
