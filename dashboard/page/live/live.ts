import { createContext } from 'preact';
import { useContext, useEffect, useState } from 'preact/hooks';
import { type Holder, isLimited } from '../../../lib/access/rights.ts';
import { SkepError } from '../../../lib/errors.ts';
import type { ProblemRow, ServerMessage } from '../../protocol.ts';
import { applyMessage, type Cluster, EMPTY_CLUSTER } from '../state/cluster.ts';
import { groupTasks, NO_GROUPS, type TaskGroups } from '../state/task-groups.ts';
import { type Connection, type ConnectionStatus, openConnection, Refusal } from './connection.ts';

type Hello = Extract<ServerMessage, { kind: 'hello' }>;

/** The state that all views share. */
export interface Live {
  readonly status: ConnectionStatus;
  /** Undefined until the manager's first message arrives. */
  readonly hello: Hello | undefined;
  /** False until the whole state has arrived. */
  readonly isLoaded: boolean;
  readonly cluster: Cluster;
  readonly groups: TaskGroups;
  /** Undefined while the manager has not told them. */
  readonly problems: readonly ProblemRow[] | undefined;
  /** True while the manager cannot confirm that its state is the newest. */
  readonly isCutOff: boolean;
  readonly connection: Connection;
  /** The rights only decide which buttons are shown. The manager checks each call. */
  readonly visitor: Holder;
  /** True for operators and admins of the whole swarm. */
  readonly mayOperate: boolean;
}

const LiveContext = createContext<Live | undefined>(undefined);
export const LiveProvider = LiveContext.Provider;

export function useLive(): Live {
  const live = useContext(LiveContext);
  if (live === undefined) throw new Error('useLive was called outside of LiveProvider');
  return live;
}

type State = Omit<Live, 'connection'>;

const INITIAL: State = {
  status: { kind: 'connecting' },
  hello: undefined,
  isLoaded: false,
  cluster: EMPTY_CLUSTER,
  groups: NO_GROUPS,
  problems: undefined,
  isCutOff: false,
  visitor: { kind: 'user', name: '' },
  mayOperate: false,
};

/** How far the manager's clock is ahead of the browser's. */
let clockAheadMs = 0;

function withMessage(state: State, message: ServerMessage): State {
  if (message.kind === 'hello') {
    clockAheadMs = message.nowMs - Date.now();
    const visitor = { kind: 'user', name: message.user, rights: { items: message.rights } };
    return { ...state, hello: message, visitor, mayOperate: !isLimited(visitor) };
  }
  if (message.kind === 'problems')
    return { ...state, problems: message.problems, isCutOff: message.problems === undefined };
  const cluster = applyMessage(state.cluster, message);
  const groups =
    cluster.tasks === state.cluster.tasks ? state.groups : groupTasks(cluster.tasks, state.groups);
  return { ...state, cluster, groups, isLoaded: true };
}

/** Connects the page, and renders it again after every change. */
export function useConnectedLive(): Live | undefined {
  const [live, setLive] = useState<Live>();
  useEffect(() => {
    let state = INITIAL;
    const update = (next: State): void => {
      state = next;
      setLive({ ...state, connection });
    };
    // Deferred, because messages may arrive before `openConnection` returns.
    const updateLater = (change: () => State): void => queueMicrotask(() => update(change()));
    const connection = openConnection({
      message: (message) => updateLater(() => withMessage(state, message)),
      status: (status) => updateLater(() => ({ ...state, status })),
    });
  }, []);
  return live;
}

/** Returns the current time by the manager's clock, which all timestamps are based on. */
export function managerNowMs(): number {
  return Date.now() + clockAheadMs;
}

/** Both fields are undefined until the answer arrives. */
export interface CallResult<Answer> {
  readonly answer: Answer | undefined;
  readonly refusal: Refusal | undefined;
}

/**
 * Calls the manager when the view opens, when one of the `dependencies` changes, and after a reconnect. Until the new
 * answer arrives, the previous one is returned if it has the same `subject`.
 */
export function useAnswer<Answer>(
  request: (connection: Connection) => Promise<Answer>,
  subject: string,
  dependencies: readonly unknown[] = [],
): CallResult<Answer> {
  const { connection, status } = useLive();
  const [result, setResult] = useState<CallResult<Answer> & { readonly subject: string }>();
  const isLive = status.kind === 'live';
  useEffect(() => {
    if (!isLive) return;
    let isCurrent = true;
    request(connection).then(
      (answer) => isCurrent && setResult({ subject, answer, refusal: undefined }),
      (thrown: unknown) => isCurrent && setResult({ subject, answer: undefined, refusal: refusalOf(thrown) }),
    );
    return () => {
      isCurrent = false;
    };
  }, [isLive, subject, ...dependencies]);
  return result?.subject === subject ? result : { answer: undefined, refusal: undefined };
}

const REFRESH_MS = 5_000;
const QUICK_REFRESH_MS = 1_000;

/** Like {@link useAnswer}, but repeats the call while the page is visible, and sooner while `isChanging`. */
export function useFreshAnswer<Answer>(
  request: (connection: Connection) => Promise<Answer>,
  subject: string,
  dependencies: readonly unknown[] = [],
  isChanging?: (answer: Answer) => boolean,
): CallResult<Answer> {
  const [refreshes, setRefreshes] = useState(0);
  const result = useAnswer(request, subject, [...dependencies, refreshes]);
  const isAnswered = result.answer !== undefined || result.refusal !== undefined;
  useEffect(() => {
    if (!isAnswered) return;
    const timer = setInterval(
      () => {
        if (document.visibilityState !== 'visible') return;
        clearInterval(timer);
        setRefreshes((count) => count + 1);
      },
      result.answer !== undefined && isChanging?.(result.answer) ? QUICK_REFRESH_MS : REFRESH_MS,
    );
    return () => clearInterval(timer);
  }, [isAnswered && result]);
  return result;
}

/** Returns a number for the dependencies of a call, and a function that changes it. */
export function useRefresh(): readonly [number, () => void] {
  const [count, setCount] = useState(0);
  return [count, () => setCount((before) => before + 1)];
}

/** The batch size of `askEach`. It is below the manager's limit on concurrent calls per page. */
const MAX_CONCURRENT = 16;

/** Makes one call for each subject, a few at a time. */
export async function askEach<Subject, Answer>(
  subjects: readonly Subject[],
  request: (subject: Subject) => Promise<Answer>,
): Promise<readonly Answer[]> {
  const answers: Answer[] = [];
  for (let at = 0; at < subjects.length; at += MAX_CONCURRENT) {
    answers.push(...(await Promise.all(subjects.slice(at, at + MAX_CONCURRENT).map(request))));
  }
  return answers;
}

export function refusalOf(thrown: unknown): Refusal {
  if (thrown instanceof SkepError) return new Refusal(thrown.code, thrown.message, thrown.help);
  return thrown instanceof Refusal ? thrown : new Refusal('INTERNAL', String(thrown));
}
