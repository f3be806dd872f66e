// The gate between entrances and handlers. An entrance identifies the caller, and only gets handlers that check whether
// this caller has the permission that the method declares. test/tidy/gate-rule.ts lists the entrances.

import { allows, denied, NEEDED_FOR, rightsOf, SWARM_OPERATOR, swarmRoleOf } from '../lib/access/rights.ts';
import type { Right } from '../lib/domain/objects.ts';
import type { SkepError } from '../lib/errors.ts';
import type { Caller, MethodRule } from './messages.ts';
import type { Arrival, Call, Handlers, Method, MethodTable, Trail } from './method.ts';
import type { Recorder } from './recorder.ts';
import { describeRequest } from './request-words.ts';

type Permission = MethodRule['permission'];

const OF_VIEWERS: readonly Permission[] = ['anyone', 'view'];
const OF_OPERATORS: readonly Permission[] = [...OF_VIEWERS, 'deploy', 'terminal', 'operate'];
const OF_ADMINISTRATORS: readonly Permission[] = [...OF_OPERATORS, 'trigger', 'administer'];
const OF_WORKERS: readonly Permission[] = ['anyone', 'node'];
const OF_MANAGERS: readonly Permission[] = [...OF_ADMINISTRATORS, 'node', 'manager'];
const OF_THE_SYSTEM: readonly Permission[] = [...OF_ADMINISTRATORS, 'manager'];
const OF_WEBHOOKS: readonly Permission[] = ['anyone', 'trigger'];
const OF_STRANGERS: readonly Permission[] = ['anyone'];

/** The handlers check for which stacks and services a limited caller has these permissions. */
function permissionsOfRights(rights: readonly Right[]): readonly Permission[] {
  const role = swarmRoleOf(rights);
  if (role === 'admin') return OF_ADMINISTRATORS;
  if (role === 'operator') return OF_OPERATORS;
  const abilities = ['view', 'deploy', 'terminal'] as const;
  return ['anyone', ...abilities.filter((ability) => rights.some((right) => allows(right, ability)))];
}

/** A kind or role from a later version has the permissions of a stranger. */
function permissionsOf(caller: Caller): readonly Permission[] {
  const { kind, role } = caller;
  switch (kind) {
    case 'administrator':
    case 'context':
    case 'repository':
    case 'user':
    case 'token':
      return permissionsOfRights(rightsOf(caller));
    case 'node':
      if (role === 'manager') return OF_MANAGERS;
      return role === 'worker' ? OF_WORKERS : OF_STRANGERS;
    case 'system':
      return OF_THE_SYSTEM;
    case 'webhook':
      return OF_WEBHOOKS;
    default:
      return OF_STRANGERS;
  }
}

export function hasPermission(caller: Caller, permission: Permission): boolean {
  return permissionsOf(caller).includes(permission);
}

/** Says what gives a permission. Users cannot have the others. */
export const NEEDED: Readonly<Partial<Record<Permission, string>>> = {
  ...NEEDED_FOR,
  operate: SWARM_OPERATOR,
  administer: 'the role admin',
};

export function refusalOf(
  caller: Caller,
  method: Method,
  needed = NEEDED[method.rule.permission],
): SkepError {
  const { permission } = method.rule;
  const asked = describeRequest(method);
  if (needed !== undefined) return denied(caller, asked, needed);
  return denied(caller, asked, `the permission "${permission}"`, 'only Skep itself makes this call');
}

type AnyHandler<Context> = (input: unknown, context: Context) => unknown;

/** Returns handlers for all methods of a table. */
export function handlersOf<Table extends MethodTable, Context = Call>(
  table: Table,
  handlerOf: (method: Method, name: keyof Table & string) => AnyHandler<Context>,
): Handlers<Table, Context> {
  const entries = Object.entries(table).map(([name, method]) => [name, handlerOf(method, name)]);
  return Object.fromEntries(entries) as Handlers<Table, Context>;
}

/** Fails in the way that callers of the method expect: with a promise, unless it streams its responses. */
function fail({ kind }: Method, thrown: unknown): Promise<never> {
  if (kind === 'serverStream' || kind === 'bidi') throw thrown;
  return Promise.reject(thrown);
}

declare const IS_GUARDED: unique symbol;

/** Handlers behind the gate. Only {@link guard} makes them. */
export type Guarded<Table extends MethodTable> = {
  readonly [Name in keyof Table]: Handlers<Table>[Name] & { readonly [IS_GUARDED]: true };
};

/** Returns handlers that throw PERMISSION_DENIED, before they read the request, if the caller lacks the permission. */
export function guard<Table extends MethodTable>(table: Table, handlers: Handlers<Table>): Guarded<Table> {
  return handlersOf(table, (method, name) => {
    const handler = handlers[name] as AnyHandler<Call>;
    return (input, call) =>
      hasPermission(call.caller, method.rule.permission)
        ? handler(input, call)
        : fail(method, refusalOf(call.caller, method));
  }) as Guarded<Table>;
}

const RECORDERS = new WeakMap<object, Recorder>();

function withTrail(call: Call, trail: Trail): Call {
  return Object.defineProperties({ trail }, Object.getOwnPropertyDescriptors(call)) as Call;
}

/** Returns handlers whose calls and refusals reach the audit log, also those that {@link admit} turns away. */
export function recorded<Table extends MethodTable>(
  table: Table,
  guarded: Guarded<Table>,
  recorder: Recorder,
): Guarded<Table> {
  const handlers = handlersOf(table, (method, name) => {
    const handler = guarded[name] as AnyHandler<Call>;
    return (input, call) =>
      recorder.observe(method, input, call, (tapped, trail) =>
        handler(tapped, trail === undefined ? call : withTrail(call, trail)),
      );
  });
  RECORDERS.set(handlers, recorder);
  return handlers as Guarded<Table>;
}

/** For entrances only. Reads the fields of `arrival` when they are used, because some are slow to compute. */
export function createCall(caller: Caller, arrival: Arrival): Call {
  const call: Arrival & Pick<Call, 'caller'> = {
    caller,
    get peerCertificate() {
      return arrival.peerCertificate;
    },
    get peerAddress() {
      return arrival.peerAddress;
    },
    get signal() {
      return arrival.signal;
    },
    get callerFormat() {
      return arrival.callerFormat;
    },
    header: (name) => arrival.header(name),
  };
  return call as Call;
}

/** Returns the caller of a call. Throws UNAUTHENTICATED or PERMISSION_DENIED if its proof is not valid. */
export type Identify = (arrival: Arrival, method: Method) => Caller;

/** For entrances only. Returns the handlers for a server, which make a call of each arrival. */
export function admit<Table extends MethodTable>(
  table: Table,
  guarded: Guarded<Table>,
  identify: Identify,
): Handlers<Table, Arrival> {
  return handlersOf<Table, Arrival>(table, (method, name) => {
    const handler = guarded[name] as AnyHandler<Call>;
    return (input, arrival) => {
      let caller: Caller;
      try {
        caller = identify(arrival, method);
      } catch (thrown) {
        RECORDERS.get(guarded)?.turnedAway(method, arrival.peerAddress, thrown);
        return fail(method, thrown);
      }
      return handler(input, createCall(caller, arrival));
    };
  });
}
