// The plan as users see it.

import {
  counted,
  formatAgo,
  formatByteSize,
  formatDuration,
  MS_PER_SECOND,
} from '../../../lib/text/units.ts';
import { formatTable } from '../../format/table.ts';
import { longestStopMs } from './docker-changes.ts';
import { type Facts, hostnameOf, isAlive } from './facts.ts';
import { verdictOf } from './notes.ts';
import { type Item, isVolume, obstaclesOf, type Plan } from './plan.ts';
import { type Migration, titleOf } from './record.ts';

export interface Size {
  readonly bytes: number;
  readonly files: number;
  readonly changedAtMs: number;
}

/** By the ID of Docker's node, and by path. */
export type Sizes = ReadonlyMap<string, ReadonlyMap<string, Size>>;

const START_MS = 10_000;
const COMPARED_FILES_PER_SECOND = 20_000;
const VERDICTS = { same: 'same', changed: 'changed', unsupported: 'not supported' };

function row({ kind, name, notes }: Item) {
  return { kind, name, verdict: verdictOf(notes), notes };
}

/** Returns the plan without specifications, whose variables may have passwords. */
export function reportOf(facts: Facts, plan: Plan, begun: readonly Migration[], sizes: Sizes) {
  const place = (nodeId: string, path: string) => ({
    node: hostnameOf(facts, nodeId),
    size: sizes.get(nodeId)?.get(path),
  });
  const taken = new Set(
    [...plan.groups, ...begun].flatMap(({ data }) => data.map(({ nodeId, source }) => `${nodeId} ${source}`)),
  );
  return {
    nodes: plan.nodes.map(row),
    groups: plan.groups.map(({ names, ties, services, items, data }) => {
      const rows = data.map((one) => ({
        kind: isVolume(one) ? 'volume' : one.kind,
        name: one.name,
        isCopied: one.isCopied,
        ...place(one.nodeId, one.path),
      }));
      const files = rows.reduce((sum, { size }) => sum + (size?.files ?? 0), 0);
      const shortestMs = START_MS + Math.floor(files / COMPARED_FILES_PER_SECOND) * MS_PER_SECOND;
      const interruption = { shortestMs, longestMs: shortestMs + longestStopMs(services) };
      return {
        names,
        ties,
        canMove: obstaclesOf(items).length === 0,
        objects: items.map(row),
        data: rows,
        interruption,
      };
    }),
    begun: begun.map(({ names, step, services }) => ({
      names,
      step,
      runningInDocker: services.flatMap(({ name, docker }) =>
        facts.tasks.get(docker.ID)?.some(isAlive) ? name : [],
      ),
    })),
    unused: [...plan.networks, ...plan.files].map(row),
    staying: plan.staying.map(row),
    stayingVolumes: [...facts.hosts].flatMap(([nodeId, { volumes }]) =>
      volumes
        .filter(({ Name, Options }) => Options?.device === undefined && !taken.has(`${nodeId} ${Name}`))
        .map(({ Name, Mountpoint }) => ({ name: Name, ...place(nodeId, Mountpoint) })),
    ),
  };
}

function section(title: string, [first, ...others]: readonly (readonly string[])[]): readonly string[] {
  return first === undefined
    ? []
    : [
        `${title}\n${formatTable(first, others)
          .replaceAll(/^(?=.)/gm, '  ')
          .replaceAll(/ +$/gm, '')}`,
      ];
}

function lines({ kind, name, notes }: Item): readonly (readonly string[])[] {
  if (notes.length === 0) return [[kind, name, VERDICTS.same]];
  return notes.map(({ verdict, text }, index) => [
    ...(index === 0 ? [kind, name] : ['', '']),
    `${VERDICTS[verdict]}: ${text}`,
  ]);
}

export function formatReport(report: ReturnType<typeof reportOf>, nowMs: number): string {
  const placeText = ({ node, size }: { node: string; size: Size | undefined }) =>
    size === undefined
      ? node
      : `${node}: ${formatByteSize(size.bytes)} in ${counted(size.files, 'file')}, changed ${formatAgo(size.changedAtMs, nowMs)}`;
  const groups = report.groups.map((group) => {
    const { shortestMs, longestMs } = group.interruption;
    const title = `Group ${titleOf(group)}${group.ties.length === 0 ? '' : `, together because of ${group.ties.join(', ')}`}`;
    const data = group.data.map((one) => [
      one.kind,
      one.name,
      `${one.isCopied ? 'copied from' : 'used in place on'} ${placeText(one)}`,
    ]);
    const result = group.canMove
      ? `Expected interruption: ${formatDuration(shortestMs)} to ${formatDuration(longestMs)}, and the time that the programs need to start.`
      : 'It cannot move yet. --without SERVICE leaves a service in Docker.';
    return `${section(title, [...group.objects.flatMap(lines), ...data])}  ${result}\n`;
  });
  const begun = report.begun.map(({ names, step, runningInDocker }) => {
    const twice =
      runningInDocker.length === 0
        ? ''
        : `, but Docker runs ${runningInDocker.join(', ')} again; stop that, and whatever deploys there`;
    if (step === 'switched') return `Group ${titleOf({ names })} has moved to Skep${twice}.\n`;
    const commands = step === 'leaving' || step === 'returning' ? ['undo'] : ['switch', 'undo'];
    return `Group ${titleOf({ names })} is at the step "${step}": run ${commands.map((name) => `skep migrate ${name} ${names[0]}`).join(' or ')}\n`;
  });
  return [
    ...section('Nodes', report.nodes.flatMap(lines)),
    ...groups,
    ...begun,
    ...section('In no group', report.unused.flatMap(lines)),
    ...section('Stays in Docker', [
      ...report.staying.map(({ kind, name, notes }) => [
        kind,
        name,
        notes[0]?.text ?? 'it belongs to no service',
      ]),
      ...report.stayingVolumes.map((one) => ['volume', one.name, `on ${placeText(one)}`]),
    ]),
  ].join('\n');
}
