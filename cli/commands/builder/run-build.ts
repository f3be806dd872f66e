import type { RegistryLogin } from '../../../lib/domain/image.ts';
import { describeError, SkepError } from '../../../lib/errors.ts';
import { boundedBuild } from '../../../lib/services/build-record.ts';
import type { BuildHeader, BuildInput, BuildMessage } from '../../../proto/messages.ts';
import type { Context, Terminal } from '../../context.ts';
import { drawBuild, plainLines } from '../../format/build-view.ts';
import { applyMessage, type BuildView, failureOf, newBuild } from '../../format/image-progress.ts';
import { DEFAULT_REGISTRY, knownServers } from '../../registry/core/docker-config.ts';
import { configPath, type Environment, loginFor, readConfig } from '../../registry/credentials.ts';
import { createLiveDisplay, untilInterrupted } from '../../terminal.ts';
import type { BuildSource } from './build-context.ts';
import type { BuildSettings } from './core/build-flags.ts';

const NO_DATA = new Uint8Array();

/** Returns the first message of the build request, with everything except the files of the context. */
async function headerOf(
  context: Context,
  settings: BuildSettings,
  source: BuildSource,
  secrets: BuildHeader['secrets'],
): Promise<BuildHeader> {
  const { environment } = context.terminal;
  const { sourceDateEpoch, platform, progress: _progress, secrets: _sources, ...rest } = settings;
  const texts = [source.dockerfile, ...Object.values(settings.buildArgs)];
  const warn = (message: string) => context.terminal.writeError(`Warning: ${message}\n`);
  return {
    ...rest,
    dockerfile: source.dockerfile,
    dockerfileName: source.dockerfileName,
    contextKey: source.contextKey,
    secrets,
    logins: await loginsForBuild(texts, environment, warn),
    ...(sourceDateEpoch === undefined ? {} : { sourceDateEpoch }),
    ...(platform === undefined ? {} : { platform }),
  };
}

async function* inputOf(
  header: BuildHeader,
  content: AsyncIterable<Uint8Array>,
  contextRequested: Promise<void>,
): AsyncGenerator<BuildInput> {
  yield { header, data: NO_DATA, end: false };
  // With a cache key, the daemon may not need the files, so they are sent only when it asks for them.
  if (header.contextKey !== '') await contextRequested;
  for await (const data of content) yield { data, end: false };
  yield { data: NO_DATA, end: true };
}

/** Prints the Dockerfile excerpt that may follow the first line of a build error; returns the error without it. */
function withoutExcerpt(context: Context, thrown: unknown): unknown {
  if (!(thrown instanceof SkepError)) return thrown;
  const [first = '', ...excerpt] = thrown.message.split('\n');
  if (excerpt.length === 0) return thrown;
  context.terminal.writeError(`${excerpt.join('\n').trimEnd()}\n`);
  return new SkepError(thrown.code, first, { help: thrown.help, cause: thrown.cause });
}

async function sendBuild(
  context: Context,
  header: BuildHeader,
  source: BuildSource,
  kind: 'plain' | 'tty' | 'quiet',
): Promise<NonNullable<BuildMessage['result']>> {
  const output = createBuildOutput(context.terminal, kind);
  const startedAtMs = context.terminal.nowMs();
  let record = { durationMs: 0, log: '', isCut: false };
  const writeError = (text: string) => {
    record = boundedBuild({ ...record, log: record.log + text });
  };
  const recorded = context.onBuilt && plainOutput({ nowMs: () => context.terminal.nowMs(), writeError });
  let result: BuildMessage['result'];
  let isDone = false;
  let sendContext: () => void = () => undefined;
  const contextRequested = new Promise<void>((resolve) => {
    sendContext = resolve;
  });
  const inputs = inputOf(header, source.content, contextRequested);
  try {
    await untilInterrupted(context.terminal, async (signal) => {
      for await (const message of context.images().build(inputs, { signal })) {
        if (message.contextWanted === true) sendContext();
        output.show(message);
        recorded?.show(message);
        result = message.result ?? result;
      }
    });
    isDone = result !== undefined;
  } finally {
    output.finish(!isDone);
  }
  if (result === undefined) throw new SkepError('INTERNAL', 'the build finished without a result');
  context.onBuilt?.(result.imageId, { ...record, durationMs: context.terminal.nowMs() - startedAtMs });
  return result;
}

export function outputKindOf(context: Context, { progress }: BuildSettings): 'plain' | 'tty' | 'quiet' {
  if (progress !== 'auto') return progress;
  return context.terminal.errorIsInteractive ? 'tty' : 'plain';
}

export async function runBuild(
  context: Context,
  settings: BuildSettings,
  source: BuildSource,
  secrets: BuildHeader['secrets'],
): Promise<NonNullable<BuildMessage['result']>> {
  try {
    const header = await headerOf(context, settings, source, secrets);
    return await sendBuild(context, header, source, outputKindOf(context, settings));
  } catch (thrown) {
    throw withoutExcerpt(context, thrown);
  }
}

/** The longest interval between updates of running steps. */
const TICK_MS = 200;
/** The height of a terminal that does not report its size. */
const DEFAULT_ROWS = 24;

interface BuildOutput {
  show(message: BuildMessage): void;
  /** Ends the output. After a failure, also prints the output of the failed step. */
  finish(isFailed: boolean): void;
}

function linesOf(lines: readonly string[]): string {
  return lines.map((line) => `${line}\n`).join('');
}

function failureText(view: BuildView): string {
  const failure = failureOf(view);
  if (failure === undefined || failure.lines.length === 0) return '';
  return linesOf(['------', ` > ${failure.name}:`, ...failure.lines, '------']);
}

function quietOutput(terminal: Terminal): BuildOutput {
  let view = newBuild(terminal.nowMs());
  return {
    show: (message) => {
      view = applyMessage(view, message, terminal.nowMs());
    },
    finish: (isFailed) => {
      if (isFailed) terminal.writeError(failureText(view));
    },
  };
}

function plainOutput(terminal: Pick<Terminal, 'nowMs' | 'writeError'>): BuildOutput {
  let view = newBuild(terminal.nowMs());
  let lastStep: number | undefined;
  return {
    show: (message) => {
      const before = view;
      const nowMs = terminal.nowMs();
      view = applyMessage(before, message, nowMs);
      const plain = plainLines(before, message, view, lastStep, nowMs);
      lastStep = plain.lastStep;
      terminal.writeError(linesOf(plain.lines));
    },
    finish: (isFailed) => {
      if (isFailed) terminal.writeError(failureText(view));
    },
  };
}

function liveOutput(terminal: Terminal): BuildOutput {
  let view = newBuild(terminal.nowMs());
  const display = createLiveDisplay((text) => terminal.writeError(text), terminal.nowMs);
  const draw = (isFinished: boolean) => () => {
    const screen = { columns: terminal.columns(), rows: terminal.size()?.rows || DEFAULT_ROWS };
    return drawBuild(view, screen, terminal.nowMs(), isFinished);
  };
  const tick = setInterval(() => display.show(draw(false)), TICK_MS);
  return {
    show: (message) => {
      view = applyMessage(view, message, terminal.nowMs());
      display.show(draw(false));
    },
    finish: (isFailed) => {
      clearInterval(tick);
      display.show(draw(true), true);
      terminal.writeError(linesOf(view.warnings.map((warning) => `WARNING: ${warning}`)));
      if (isFailed) terminal.writeError(failureText(view));
    },
  };
}

function createBuildOutput(terminal: Terminal, kind: 'plain' | 'tty' | 'quiet'): BuildOutput {
  if (kind === 'quiet') return quietOutput(terminal);
  return kind === 'tty' ? liveOutput(terminal) : plainOutput(terminal);
}

/**
 * Returns the logins that a build may need: for the default registry, and for every registry named in `texts`. A login
 * that cannot be read is only reported to `onFailure`, because the build may not need it.
 */
async function loginsForBuild(
  texts: readonly string[],
  environment: Environment,
  onFailure: (message: string) => void,
): Promise<readonly RegistryLogin[]> {
  const known = knownServers(await readConfig(configPath(environment)));
  const isNamed = (server: string) => texts.some((text) => text.includes(server));
  // Images without a registry in their name come from the default registry.
  const servers = new Set([DEFAULT_REGISTRY, ...known.filter(isNamed)]);
  const logins: RegistryLogin[] = [];
  for (const server of servers) {
    try {
      const login = await loginFor(server, environment);
      if (login !== null) logins.push(login);
    } catch (thrown) {
      onFailure(`cannot read the login for ${server}: ${describeError(thrown)}`);
    }
  }
  return logins;
}
