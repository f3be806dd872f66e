import { request } from 'node:http';
import { setTimeout as pause } from 'node:timers/promises';
import { MS_PER_SECOND } from '../../../lib/text/units.ts';
import { ask, textByStream } from '../../docker-api/docker-client.ts';
import type { DrawnRequest } from './draws.ts';

/** An API version that Docker Engine also supports. */
export const VERSION = '/v1.41';

/** A response in comparable form. */
export interface Reply {
  /** 0 means a timeout. */
  readonly status: number;
  readonly value: unknown;
}

/** One of the engines, with the objects that requests created. */
export interface EngineSide {
  readonly socketPath: string;
  /** Whether the engine is a swarm with one node, and gets only requests about services. */
  readonly inSwarm: boolean;
  /** The IDs of the engine, with names that both sides share. */
  readonly names: Map<string, string>;
  /** The ID of the last exec. */
  exec: string;
  /** The start of the sequence in seconds since 1970, by the engine's clock. */
  since: number;
}

export function sideOf(socketPath: string, inSwarm: boolean): EngineSide {
  return { socketPath, inSwarm, names: new Map(), exec: 'none', since: 0 };
}

interface RawAnswer {
  readonly status: number;
  readonly headers: Readonly<Record<string, unknown>>;
  readonly bytes: Buffer;
}

/** Sends a request, and returns undefined if `signal` cancels it. */
function send(
  socketPath: string,
  drawn: DrawnRequest,
  path: string,
  signal: AbortSignal,
): Promise<RawAnswer | undefined> {
  const { method, body } = drawn;
  const isText = typeof body === 'string';
  const bytes =
    body === undefined ? undefined : isText ? Buffer.from(body, 'latin1') : Buffer.from(JSON.stringify(body));
  return new Promise((resolve, reject) => {
    const headers =
      bytes === undefined
        ? {}
        : {
            'Content-Type': isText ? 'application/x-tar' : 'application/json',
            'Content-Length': bytes.length,
          };
    const fail = (thrown: Error) => (signal.aborted ? resolve(undefined) : reject(thrown));
    const sent = request(
      { socketPath, method, path: VERSION + path, headers, agent: false, signal },
      (answer) => {
        const pieces: Buffer[] = [];
        answer.on('data', (piece: Buffer) => pieces.push(piece));
        answer.on('error', fail);
        answer.on('end', () =>
          resolve({ status: answer.statusCode ?? 0, headers: answer.headers, bytes: Buffer.concat(pieces) }),
        );
      },
    );
    sent.on('error', fail);
    sent.end(bytes);
  });
}

/** Returns names, types, modes, owners and sizes of the entries in a tar archive. */
function entriesOf(bytes: Buffer): readonly string[] {
  const entries: string[] = [];
  for (let at = 0; at + 512 <= bytes.length && bytes[at] !== 0;) {
    const text = (from: number, length: number) =>
      bytes.toString('latin1', at + from, at + from + length).replace(/\0.*$/s, '');
    const size = Number.parseInt(text(124, 12), 8) || 0;
    const type = text(156, 1) || '0';
    if (!'xg'.includes(type)) {
      const [mode, uid, gid] = [text(100, 8), text(108, 8), text(116, 8)].map((octal) =>
        Number.parseInt(octal, 8),
      );
      entries.push(`${text(0, 100)} ${type} ${((mode ?? 0) & 0o7777).toString(8)} ${uid}:${gid} ${size}`);
    }
    at += 512 + Math.ceil(size / 512) * 512;
  }
  return entries.sort();
}

function framesOf(bytes: Buffer): unknown {
  // The output of a terminal has no frames.
  if (bytes.length === 0 || (bytes[0] ?? 0) > 2) return { plain: bytes.toString() };
  return textByStream(bytes.toString('latin1'));
}

function statOf(headers: RawAnswer['headers']): unknown {
  const stat = headers['x-docker-container-path-stat'];
  if (typeof stat !== 'string') return undefined;
  const { mtime: _time, size, ...others } = JSON.parse(Buffer.from(stat, 'base64').toString());
  // The size of a folder depends on the file system.
  return others.mode > 0x7fff_ffff ? others : { ...others, size };
}

/** Returns titles and commands, because other columns differ between engines. */
function commandsOf(text: string): unknown {
  const { Titles, Processes } = JSON.parse(text) as Readonly<Record<string, readonly (readonly string[])[]>>;
  return { Titles, Commands: Processes?.map((fields) => fields.at(-1)) };
}

/** Mount points, which are created at the start. Only Docker lists them as changes. */
const MOUNTED_ON = /^\/(?:anonymous|data|deep|deep\/er|dev|etc|host|mounted|proc|srv|sys|t)(?:\/|$)/;

function changesOf(text: string): unknown {
  const changes = (JSON.parse(text) ?? []) as readonly { readonly Path: string; readonly Kind: number }[];
  return changes
    .filter(({ Path }) => !MOUNTED_ON.test(Path))
    .map(({ Path, Kind }) => `${Kind} ${Path}`)
    .sort();
}

interface EngineEvent {
  readonly Type: string;
  readonly Action: string;
  readonly Actor: { readonly ID: string; readonly Attributes: Readonly<Record<string, string>> };
}

/** Events that cannot be compared. */
const IGNORED_EVENTS: readonly RegExp[] = [
  // The time of health checks varies.
  /^health_status/,
  // Skep reports an exec when it starts.
  /^exec_create/,
  // There are separate events for each removed object.
  /^prune$/,
];

/** Returns the events of each object in order. The order between objects varies. */
function eventsOf(text: string, { names }: EngineSide): unknown {
  const lines = text.split('\n').filter((line) => line !== '');
  const events: Record<string, string> = {};
  const all = lines.map((line) => JSON.parse(line) as EngineEvent);
  const started = new Set(all.filter(({ Action }) => Action === 'start').map(({ Actor }) => Actor.ID));
  const connected = new Set<string>();
  for (const { Type, Action, Actor } of all) {
    const { exitCode = '', signal = '' } = Actor.Attributes;
    // Docker also reports volumes mounted for copying, but not pruned ones. Objects without a name belong to an earlier
    // sequence.
    if (!['container', 'network'].includes(Type) || !names.has(Actor.ID)) continue;
    if (IGNORED_EVENTS.some((pattern) => pattern.test(Action))) continue;
    // Docker also connects a container whose program does not exist.
    const link = `${Actor.ID} ${Actor.Attributes.container}`;
    if (Action.endsWith('connect') && !started.has(Actor.Attributes.container ?? '')) continue;
    // Docker also reports a disconnect of containers that were not running and thus not connected.
    if (Action === 'disconnect' && !connected.delete(link)) continue;
    if (Action === 'connect') connected.add(link);
    const actions = [Action.trim(), exitCode, signal].filter((word) => word !== '').join(' ');
    const key = `${Type} ${Actor.ID}`;
    events[key] = [...(events[key]?.split(', ') ?? []), actions].join(', ');
  }
  for (const [key, actions] of Object.entries(events)) {
    // Only Docker reports the pause during a commit.
    events[key] = actions
      .replaceAll('pause, commit, unpause', 'commit')
      // Docker reports no end of a pause if it learns of the program's end first.
      .replace(/(?<=kill \d+, )unpause, (?=die)/g, '')
      // A program that ends by itself can end before or during a restart.
      .replace(/(?<=die \d+, )start, kill 15, die [03], stop, (?=start, restart)/g, '')
      // The number of automatic restarts varies.
      .replace(/(start, die \d+)(?:, \1)+/g, '$1');
  }
  return events;
}

function contentOf(
  side: EngineSide,
  { answer }: DrawnRequest,
  { status, headers, bytes }: RawAnswer,
): unknown {
  const text = bytes.toString();
  if (status >= 400) return text === '' ? undefined : JSON.parse(text);
  const stat = statOf(headers);
  if (answer === 'archive') return { stat, entries: entriesOf(bytes) };
  if (answer === 'frames') return framesOf(bytes);
  if (answer === 'events') return eventsOf(text, side);
  if (answer === 'processes') return commandsOf(text);
  if (answer === 'changes') return changesOf(text);
  return text.trim() === '' ? stat : JSON.parse(text);
}

/** A wait request that returns at all does so within this time. */
const WAIT_MS = 1_500;
/** The maximum delay of the second engine. */
const LATE_MS = 20_000;

function pathOn({ exec, since }: EngineSide, path: string): string {
  const now = String(Date.now() / MS_PER_SECOND);
  return path.replace('{exec}', exec).replace('{since}', String(since)).replace('{now}', now);
}

/** Prepares an update of a service with its current version and specification. */
async function afterReading(side: EngineSide, drawn: DrawnRequest): Promise<DrawnRequest> {
  if (drawn.changes === undefined) return drawn;
  // A missing service gets a complete specification.
  const missing = { Name: drawn.changes, TaskTemplate: { ContainerSpec: { Image: 'box' } } };
  const { Version, Spec } = await json<{
    readonly Version?: { readonly Index: number };
    readonly Spec?: object;
  }>(side, `/services/${drawn.changes}`);
  const path = drawn.path.replace('{version}', String(Version?.Index ?? 1));
  return { ...drawn, path, body: { ...(Spec ?? missing), ...(drawn.body as object) } };
}

/** Sends a request to both engines at the same time. */
export async function askBoth(
  sides: readonly [EngineSide, EngineSide],
  drawn: DrawnRequest,
): Promise<readonly [Reply, Reply]> {
  const giveUp = new AbortController();
  const requests = await Promise.all(
    sides.map(async (side) => ({ side, asked: await afterReading(side, drawn) })),
  );
  const answers = requests.map(({ side, asked }) =>
    send(side.socketPath, asked, pathOn(side, asked.path), giveUp.signal),
  );
  const isWait = drawn.path.includes('/wait');
  const first = Promise.race(answers);
  if (isWait) await Promise.race([first, pause(WAIT_MS)]);
  const hasAnswer = await Promise.race([first.then(() => true), Promise.resolve().then(() => false)]);
  if (isWait && !hasAnswer) giveUp.abort();
  const late = setTimeout(() => giveUp.abort(), LATE_MS);
  const all = await Promise.all(answers);
  clearTimeout(late);
  const replies = all.map((raw, place): Reply => {
    const side = sides[place];
    if (raw === undefined || side === undefined) return { status: 0, value: undefined };
    const value = contentOf(side, drawn, raw);
    const { Id } = (value ?? {}) as { readonly Id?: unknown };
    if (raw.status === 201 && typeof Id === 'string') {
      side.names.set(
        Id.replace('sha256:', ''),
        `${drawn.path.split('/')[1]?.split('?')[0]} ${side.names.size}`,
      );
      if (drawn.path.endsWith('/exec')) side.exec = Id;
    }
    return { status: raw.status, value };
  });
  return replies as [Reply, Reply] & readonly Reply[];
}

type Listed = {
  readonly Id: string;
  readonly Names?: readonly string[];
  readonly State: string;
  readonly Labels: object;
};

export async function json<Value>({ socketPath }: EngineSide, path: string): Promise<Value> {
  return JSON.parse((await ask(socketPath, 'GET', VERSION + path)).text) as Value;
}

/** Returns the states of all containers. */
async function statesOf(side: EngineSide): Promise<string> {
  const all = await json<readonly Listed[]>(side, '/containers/json?all=1');
  return all
    .map(({ Names, State }) => `${Names?.join()} ${State}`)
    .sort()
    .join('\n');
}

const POLL_MS = 200;
const MAX_POLLS = 60;

/** Waits until the states of all containers are stable and equal on both sides. */
export async function settle(sides: readonly [EngineSide, EngineSide]): Promise<void> {
  let before = '';
  for (let poll = 0; poll < MAX_POLLS; poll++) {
    const [real, own] = await Promise.all([statesOf(sides[0]), statesOf(sides[1])]);
    const now = `${real}\n\n${own}`;
    // Permanent differences are found by the next requests.
    if (now === before && (real === own || poll > 40)) return;
    before = now;
    await pause(POLL_MS);
  }
}

/** Removes all objects that requests created. */
export async function clear(side: EngineSide): Promise<void> {
  const { socketPath, names } = side;
  const remove = async (path: string) => {
    await ask(socketPath, 'DELETE', VERSION + path);
  };
  const containers = await json<readonly Listed[]>(side, '/containers/json?all=1');
  await Promise.all(containers.map(({ Id }) => remove(`/containers/${Id}?force=1&v=1`)));
  await ask(socketPath, 'POST', `${VERSION}/networks/prune`);
  const { Volumes } = await json<{ readonly Volumes: readonly { readonly Name: string }[] | null }>(
    side,
    '/volumes',
  );
  for (const { Name } of Volumes ?? []) await remove(`/volumes/${encodeURIComponent(Name)}?force=1`);
  await remove('/images/kept?force=1');
  for (const [id, name] of names) if (!name.startsWith('image ')) names.delete(id);
  side.exec = 'none';
  side.since = Date.now() / MS_PER_SECOND;
}
