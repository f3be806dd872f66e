// The dashboard in a browser: its size, the time until the first map, and changes of a large cluster.
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { brotliCompressSync } from 'node:zlib';
import type { Page } from 'playwright-core';
import type { Tables, TaskRow } from '../dashboard/protocol.ts';
import { projectRoot } from '../platform/project.ts';
import { openBrowser } from '../test/dashboard/browser.ts';
import { type PageDouble, servePage } from '../test/dashboard/page-double.ts';
import { eventually } from '../test/harness/eventually.ts';
import { manyRows } from '../test/samples/dashboard-rows.ts';
import { median } from './statistics.ts';

const SIZES = [
  { nodes: 3, tasksEach: 10 },
  { nodes: 100, tasksEach: 50 },
] as const;
const CHANGED = 50;
const ROUNDS = 11;
/** Files that a browser needs to show the first view. */
const FIRST_FILES = /^(?:index\.html|page\.css|page\.js|chunk-.*\.js)$/;

/** Runs in the page from its start, and records the time of the first map, and tasks that take more than 50 ms. */
const MEASURE_PAGE = `
  window.longTasks = [];
  const look = () => {
    if (document.querySelector('.column') === null) requestAnimationFrame(look);
    else requestAnimationFrame(() => { window.mapAtMs = performance.now(); });
  };
  requestAnimationFrame(look);
  new PerformanceObserver((list) => longTasks.push(...list.getEntries().map(({ duration }) => duration)))
    .observe({ type: 'longtask', buffered: true });`;

/** Returns the processor time of the page for the given kinds of work, in milliseconds. */
type Effort = (parts: RegExp) => Promise<number>;
const ALL = /^TaskDuration$/;
/** Work of the page without that of the benchmark. */
const OWN = /^(?:Script|RecalcStyle|Layout)Duration$/;

async function watchEffort(page: Page): Promise<Effort> {
  const session = await page.context().newCDPSession(page);
  await session.send('Performance.enable', { timeDomain: 'threadTicks' });
  return async (parts) => {
    const { metrics } = await session.send('Performance.getMetrics');
    return metrics.reduce((sum, { name, value }) => (parts.test(name) ? sum + value * 1_000 : sum), 0);
  };
}

async function showWeight(): Promise<void> {
  const folder = join(projectRoot(), 'dist', 'dashboard');
  const names = (await readdir(folder)).filter((name) => FIRST_FILES.test(name));
  const contents = await Promise.all(names.map((name) => readFile(join(folder, name))));
  const sum = (sizes: readonly number[]) => sizes.reduce((total, size) => total + size, 0) / 1_000;
  const packed = sum(contents.map((content) => brotliCompressSync(content).length));
  console.log(
    `the page: ${sum(contents.map(({ length }) => length)).toFixed(0)} KB, ${packed.toFixed(0)} KB compressed`,
  );
}

async function showOpening(page: Page, { address }: PageDouble, effort: Effort): Promise<void> {
  const waits: number[] = [];
  const efforts: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    await page.goto('about:blank');
    const before = await effort(ALL);
    await page.goto(address);
    waits.push(await eventually('the map', () => page.evaluate<number | undefined>('window.mapAtMs')));
    efforts.push((await effort(ALL)) - before);
  }
  const [wait, busy] = [median(waits).toFixed(0), median(efforts).toFixed(0)];
  console.log(`  the map is visible after ${wait} ms, with ${busy} ms of processor time`);
}

async function showChanges(page: Page, double: PageDouble, tables: Tables, effort: Effort): Promise<void> {
  const efforts: number[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    // The browser reports long tasks late. Those of the first map must not be counted.
    if (round === 1) await page.evaluate('longTasks.length = 0');
    const state = round % 2 === 0 ? 'STARTING' : 'RUNNING';
    const changed = tables.tasks.slice(0, CHANGED).map((task): TaskRow => ({ ...task, state }));
    const before = await effort(OWN);
    double.broadcast({ kind: 'changes', put: { tasks: changed }, gone: {} });
    const cells = page.locator(`.column .${state.toLowerCase()}`);
    const expected = state === 'STARTING' ? changed.length : tables.tasks.length;
    await eventually('the cells have changed', async () => (await cells.count()) === expected || undefined);
    efforts.push((await effort(OWN)) - before);
  }
  const longest = Math.max(0, ...(await page.evaluate<number[]>('longTasks')));
  const longestTask = longest === 0 ? 'less than 50 ms' : `at most ${longest.toFixed(0)} ms`;
  console.log(
    `  ${CHANGED} tasks change: ${median(efforts).toFixed(0)} ms of processor time, longest task ${longestTask}`,
  );
}

export async function benchPage(): Promise<void> {
  await showWeight();
  const browser = await openBrowser();
  try {
    const { page } = browser;
    await page.addInitScript(MEASURE_PAGE);
    const effort = await watchEffort(page);
    for (const { nodes, tasksEach } of SIZES) {
      console.log(`${nodes} nodes, ${nodes * tasksEach} tasks`);
      const tables = manyRows(nodes, tasksEach);
      const double = await servePage(tables);
      await showOpening(page, double, effort);
      await showChanges(page, double, tables, effort);
      await double.close();
    }
  } finally {
    await browser.close();
  }
}
