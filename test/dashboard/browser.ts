import assert from 'node:assert/strict';
import { chmod, chown, mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type BrowserContext, chromium, type Page } from 'playwright-core';
import { until } from '../daemon/local-node.ts';
import { closeInAnyCase } from '../harness/ended-early.ts';

/** The user ID of Chromium, which does not run as root with its sandbox. */
const NOBODY = 65_534;
const RETRY_MS = 2_000;
const FLAGS = [
  ...['--headless', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking'],
  ...['--disable-component-update', '--disable-sync'],
];

export interface Browser {
  readonly page: Page;
  /** Errors of scripts, and violations of the content security policy. */
  readonly complaints: readonly string[];
  /** All hosts that received requests of the page. */
  readonly hosts: ReadonlySet<string>;
  close(): Promise<void>;
}

function watch(context: BrowserContext, page: Page): Pick<Browser, 'complaints' | 'hosts'> {
  const complaints: string[] = [];
  const hosts = new Set<string>();
  context.on('request', (request) => hosts.add(new URL(request.url()).host));
  page.on('pageerror', ({ message }) => complaints.push(message));
  page.on('console', (message) => {
    if (message.type() === 'error') complaints.push(message.text());
  });
  return { complaints, hosts };
}

/** Starts Debian's Chromium with a new profile. `enter` is a command that enters a network namespace. */
export async function openBrowser(enter: readonly string[] = []): Promise<Browser> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-browser-'));
  const program = join(folder, 'browser');
  const asNobody = `setpriv --reuid=${NOBODY} --regid=${NOBODY} --clear-groups`;
  await writeFile(
    program,
    `#!/bin/sh\nexec ${enter.join(' ')} ${asNobody} env HOME=${folder} chromium "$@"\n`,
  );
  await chmod(program, 0o755);
  const profile = join(folder, 'profile');
  await mkdir(profile);
  for (const owned of [folder, profile]) await chown(owned, NOBODY, NOBODY);
  let context: BrowserContext | undefined;
  const close = closeInAnyCase(async () => {
    await context?.close();
    await rm(folder, { recursive: true, force: true, maxRetries: 5 });
  });
  try {
    context = await chromium.launchPersistentContext(profile, {
      ...{ executablePath: program, chromiumSandbox: true, args: FLAGS },
      ...{ timeout: 120_000, viewport: { width: 1440, height: 900 } },
    });
    const page = context.pages()[0] ?? (await context.newPage());
    return { page, ...watch(context, page), close };
  } catch (thrown) {
    await close();
    throw thrown;
  }
}

const SIZES = { phone: { width: 390, height: 844 }, desktop: { width: 1280, height: 800 } };

/** Checks that nothing scrolls sideways at either width. */
export async function requireFit(page: Page, name: string): Promise<void> {
  for (const [device, size] of Object.entries(SIZES)) {
    await page.setViewportSize(size);
    const folder = process.env.SKEP_TEST_PICTURES;
    if (folder !== undefined)
      await page.screenshot({ path: join(folder, `${name}-${device}.png`), fullPage: true });
    const hidden = await page.evaluate<number>(
      `Math.max(...[document.documentElement, ...document.querySelectorAll('.scrolls, dialog, .top nav')]
          .map(({ scrollWidth, clientWidth }) => scrollWidth - clientWidth))`,
    );
    assert.equal(hidden, 0, `${name} on a ${device}`);
  }
}

/** Opens an address that may not answer yet. */
export function openWhenServed(page: Page, url: string): Promise<void> {
  return until(`a visit of ${url}`, () =>
    page.goto(url).then(
      () => true,
      // Chromium's error page would interrupt the next visit, and that one the following.
      () => page.waitForTimeout(RETRY_MS).then(() => false),
    ),
  );
}
