// Decides which calls get an entry. The node at which a call enters writes it. A leader that changes the store for
// another manager writes the same entry again with the changes, and readers keep that one.

import { expiredTokenOf } from '../../lib/access/rights.ts';
import { nodeName } from '../../lib/cluster/nodes.ts';
import type { Labels } from '../../lib/domain/objects.ts';
import { describeError, hasCode, SkepError } from '../../lib/errors.ts';
import { newId } from '../../lib/identifiers.ts';
import type { Seams } from '../../lib/seams.ts';
import { isRecord } from '../../lib/text/json-fields.ts';
import { stackOf } from '../../lib/text/labels.ts';
import { runPeriodically } from '../../lib/time/timing.ts';
import { isForwarded } from '../../manager/ca/authenticate.ts';
import type { AuditEntry, Caller } from '../../proto/messages.ts';
import { type Call, type Method, methodName, type ObjectChange } from '../../proto/method.ts';
import { type Recorder, TRAIL_HEADER } from '../../proto/recorder.ts';
import { describeChanges, ownActionOf } from './core/changes.ts';
import { ALLOWED, type EntryFacts, entryOf, type Outcome, outcomeOf, seriesOf } from './core/entries.ts';
import { parsePosition, positionText } from './core/pages.ts';
import { createRepeats, REPEAT_PERIOD_MS } from './core/repeats.ts';
import { type Lookups, resolveSubject } from './core/resolve-subject.ts';
import {
  isTerminalMethod,
  revealingVerbOf,
  revealsOf,
  type Subject,
  subjectOf,
  verbOf,
} from './core/subjects.ts';
import { type CallWatcher, tapStream, watchCall } from './watch-call.ts';

export interface RecordersOptions extends Seams {
  readonly add: (entry: AuditEntry) => void;
  readonly hostname: string;
  readonly lookups: () => Lookups;
}

type Position = Pick<AuditEntry, 'id' | 'timeMs'>;
type Facts = Omit<EntryFacts, 'node' | 'way'> & { readonly way?: string };
type Entrance = 'users' | 'cluster-port';

interface Journal {
  readonly options: RecordersOptions;
  /** The calls in progress that will get an entry, as functions that end them. */
  readonly open: Set<CallWatcher['ended']>;
  now(): Position;
  /** Runs `work` after the response was sent. */
  later(work: () => void): void;
  /** A mistake in `facts` is logged, and does not fail the call. Repeats of a `countable` entry are only counted. */
  write(facts: () => Facts | undefined, isCountable?: boolean): void;
}

/** A call that passes the gate. */
interface Passage {
  readonly method: Method;
  readonly input: unknown;
  readonly call: Call;
  readonly run: Parameters<Recorder['observe']>[3];
}

const NO_SUBJECT = { name: '', stack: '', service: '', details: {} };

/** Completes the caller for an entrance that has not described itself. */
function callerOf({ caller, peerAddress }: Call, entrance: Entrance): Caller {
  if (caller.way !== undefined) return caller;
  if (entrance === 'users') return { address: peerAddress, ...caller };
  return {
    ...caller,
    way: 'node',
    address: peerAddress,
    proof: caller.kind === 'node' ? 'certificate' : 'token',
  };
}

function describe({ options }: Journal, method: Method, message: unknown): Subject {
  return resolveSubject(options.lookups(), subjectOf(method, message));
}

/** A new object has its stack only once it exists. */
function stackAfterCall({ options }: Journal, subject: Subject, { outcome }: Outcome): string {
  if (outcome === 'refused' || subject.name === '' || subject.kind === 'container') return '';
  return resolveSubject(options.lookups(), { ...subject, isReference: true }).stack;
}

function hasRequestStream({ kind }: Method): boolean {
  return kind === 'clientStream' || kind === 'bidi';
}

/** Records a read if it is refused, or with its first response if that reveals something. */
function observeRead(journal: Journal, entrance: Entrance, { method, input, call, run }: Passage): unknown {
  let reveals = revealsOf(method);
  const write = (verb: string, outcome: Outcome): void =>
    journal.write(() => {
      const subject = describe(journal, method, hasRequestStream(method) ? undefined : input);
      return { ...journal.now(), ...outcome, verb, subject, caller: callerOf(call, entrance) };
    }, true);
  return watchCall(method, undefined, () => run(input), {
    answered(response) {
      if (reveals !== undefined && isRecord(response) && reveals(response))
        write(revealingVerbOf(method), ALLOWED);
      reveals = undefined;
    },
    ended(failure) {
      const outcome = failure && outcomeOf(failure.thrown);
      if (outcome?.outcome === 'refused') write(verbOf(method), outcome);
    },
  });
}

/** Records a change when it ends, and a terminal also when it opens. `isRelayed`: another manager has its own entry. */
function observeChange(journal: Journal, entrance: Entrance, passage: Passage, isRelayed: boolean): unknown {
  const { method, input, call, run } = passage;
  const position = (isRelayed && parsePosition(call.header(TRAIL_HEADER) ?? '')) || journal.now();
  const changes: ObjectChange[] = [];
  // Before the handler runs, which may remove the object.
  let subject = hasRequestStream(method) ? undefined : describe(journal, method, input);
  const onItem = (message: unknown): void => {
    subject ??= describe(journal, method, message);
  };
  const write = (at: Position, verb: string, outcome: Outcome, more: Labels = {}): void =>
    journal.write(() => {
      const described = describeChanges(changes);
      if (isRelayed && described.changes.length === 0) return undefined;
      const known = subject ?? subjectOf(method, undefined);
      const stack = known.stack || stackAfterCall(journal, known, outcome);
      const whole = { ...known, stack, details: { ...known.details, ...more } };
      return { ...at, ...outcome, ...described, verb, subject: whole, caller: callerOf(call, entrance) };
    });
  const terminal = { isOpen: false, details: {} };
  // Leaving is a normal way to end a terminal, or a stream of progress that has given its result.
  let mayLeave = false;
  const ended: CallWatcher['ended'] = (failure) => {
    if (!journal.open.delete(ended)) return;
    const isNormal = failure === undefined || (mayLeave && hasCode(failure.thrown, 'CANCELLED'));
    const outcome = isNormal ? ALLOWED : outcomeOf(failure.thrown);
    // Comparing specifications takes longer than everything else.
    if (changes.length > 0) return journal.later(() => write(position, verbOf(method), outcome));
    if (!terminal.isOpen) return write(position, verbOf(method), outcome);
    const now = journal.now();
    const more = {
      ...terminal.details,
      start: position.id,
      seconds: String(Math.round((now.timeMs - position.timeMs) / 1_000)),
    };
    write(now, `${verbOf(method)}-end`, outcome, more);
  };
  const isTerminal = isTerminalMethod(method);
  const answered = (response: unknown): void => {
    if (!isRecord(response)) return;
    mayLeave ||= isTerminal || response.doing === 'done';
    if (!isTerminal) return;
    if (!terminal.isOpen) write(position, verbOf(method), ALLOWED);
    terminal.isOpen = true;
    if (typeof response.exitCode === 'number') terminal.details = { exitCode: String(response.exitCode) };
  };
  journal.open.add(ended);
  const requests = hasRequestStream(method) ? tapStream(input as AsyncIterable<unknown>, { onItem }) : input;
  const changed = (more: readonly ObjectChange[]): void => {
    for (const change of more) changes.push(change);
  };
  const start = () => run(requests, { header: positionText(position), changed });
  return watchCall(method, call.signal, start, { answered, ended });
}

function observe(journal: Journal, entrance: Entrance, passage: Passage): unknown {
  const { method, input, call, run } = passage;
  const { permission, changesState } = method.rule;
  const { kind } = call.caller;
  const isInternal = permission === 'node' || permission === 'manager';
  if (kind === 'system' || (kind === 'node' && isInternal)) return run(input);
  const isRelayed = entrance === 'cluster-port' && kind !== 'node' && kind !== 'stranger';
  if (entrance === 'cluster-port' && kind === 'stranger') {
    if (isForwarded(call) && call.peerCertificate !== null) return run(input);
    // A node renews its certificate with the same method, but without a join token.
    const isRenewal = methodName(method) === 'IssueCertificate' && isRecord(input) && !input.token;
    if (isRenewal) return observeRead(journal, entrance, passage);
  }
  if (changesState) return observeChange(journal, entrance, passage, isRelayed);
  return isRelayed ? run(input) : observeRead(journal, entrance, passage);
}

function recorderOf(journal: Journal, entrance: Entrance): Recorder {
  return {
    observe: (method, input, call, run) => observe(journal, entrance, { method, input, call, run }),
    turnedAway(method, address, thrown) {
      const outcome = outcomeOf(thrown);
      if (outcome.outcome !== 'refused') return;
      const caller: Caller = {
        kind: 'stranger',
        name: expiredTokenOf(thrown),
        nodeId: '',
        way: entrance === 'users' ? 'cli' : 'node',
        address,
      };
      journal.write(() => ({
        ...journal.now(),
        ...outcome,
        caller,
        verb: verbOf(method),
        subject: subjectOf(method, undefined),
      }));
    },
    record({ verb, caller, endpoint, details: given, error }) {
      const details = { ...given, ...(endpoint === undefined ? {} : { endpoint }) };
      const outcome = error === undefined ? ALLOWED : outcomeOf(error);
      // A login is also refused after too many attempts.
      const isBlocked = outcome.errorCode === 'RESOURCE_EXHAUSTED';
      const result: Outcome = isBlocked ? { ...outcome, outcome: 'refused' } : outcome;
      journal.write(() => ({
        ...journal.now(),
        ...result,
        caller,
        verb,
        subject: { ...NO_SUBJECT, kind: 'swarm', details },
      }));
    },
  };
}

function recordOwnChange(journal: Journal, change: ObjectChange): void {
  journal.write(() => {
    const action = ownActionOf(change);
    if (action === undefined) return undefined;
    const { verb, way, service } = action;
    const subject = {
      ...NO_SUBJECT,
      kind: 'service',
      name: service.spec.name,
      stack: stackOf(service) ?? '',
    };
    const caller: Caller = { kind: 'system', name: 'skep', nodeId: '' };
    return {
      ...journal.now(),
      ...ALLOWED,
      ...describeChanges(verb === 'run' ? [] : [change]),
      verb,
      way,
      subject,
      caller,
    };
  });
}

export interface Recorders {
  /** For the entrances of users. */
  readonly users: Recorder;
  readonly clusterPort: Recorder;
  /** Takes the transactions of the leader's own loops. */
  readonly ownChanges: (changes: readonly ObjectChange[]) => void;
  /** Writes postponed entries, and the counts of repeats so far. */
  flush(): void;
  /** Records the calls in progress as failed. */
  close(): void;
}

export function createRecorders(options: RecordersOptions): Recorders {
  const { add, hostname, lookups, clock, random, log } = options;
  const repeats = createRepeats();
  const nameOfNode = (id: string, fallback: string): string => {
    const node = lookups().view?.nodes.get(id);
    return node === undefined ? fallback : nodeName(node);
  };
  const postponed: (() => void)[] = [];
  const catchUp = (): void => {
    for (const work of postponed.splice(0)) work();
  };
  const journal: Journal = {
    options,
    open: new Set(),
    now: () => ({ id: newId(random), timeMs: clock.nowMs() }),
    later(work) {
      if (postponed.push(work) === 1) clock.schedule(0, catchUp);
    },
    write(find, isCountable = false) {
      try {
        const facts = find();
        if (facts === undefined) return;
        const { kind, name, nodeId, way = '' } = facts.caller;
        const caller = { ...facts.caller, name: kind === 'node' ? nameOfNode(name, name) : name };
        const entry = entryOf({ way, ...facts, caller, node: nameOfNode(nodeId, hostname) });
        const mayFlood = isCountable || ['refusals', 'strangers'].includes(seriesOf(entry));
        if (!mayFlood || entry.changes.length > 0 || repeats.isFirst(entry)) add(entry);
      } catch (thrown) {
        log('error', 'Cannot make an entry of the audit log.', { error: describeError(thrown) });
      }
    },
  };
  const flush = (): void => {
    catchUp();
    for (const entry of repeats.take()) add(entry);
  };
  const stopCounting = runPeriodically(clock, REPEAT_PERIOD_MS, async () => flush());
  return {
    users: recorderOf(journal, 'users'),
    clusterPort: recorderOf(journal, 'cluster-port'),
    ownChanges(changes) {
      for (const change of changes) recordOwnChange(journal, change);
    },
    flush,
    close() {
      stopCounting();
      for (const end of [...journal.open]) end({ thrown: new SkepError('UNAVAILABLE', 'the daemon stops') });
      flush();
    },
  };
}
