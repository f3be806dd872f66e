import type { StoreObject } from '../lib/domain/objects.ts';
import type { Codec } from './codec.ts';
import type { Caller, MethodRule } from './generated/skep.js';

export const DEFAULT_CALL_TIMEOUT_MS = 15_000;
/** The timeout of calls such as init and join, in which the daemon waits for its disk and for the managers. */
export const SWARM_CALL_TIMEOUT_MS = 120_000;
export const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;

interface MethodBase<Request, Response> {
  readonly path: string;
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
  readonly rule: MethodRule;
}
export interface UnaryMethod<Request, Response> extends MethodBase<Request, Response> {
  readonly kind: 'unary';
}
export interface ServerStreamMethod<Request, Response> extends MethodBase<Request, Response> {
  readonly kind: 'serverStream';
}
export interface ClientStreamMethod<Request, Response> extends MethodBase<Request, Response> {
  readonly kind: 'clientStream';
}
export interface BidiMethod<Request, Response> extends MethodBase<Request, Response> {
  readonly kind: 'bidi';
}

export function unary<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
  rule: MethodRule,
): UnaryMethod<Request, Response> {
  return { kind: 'unary', path, request, response, rule };
}

export function serverStream<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
  rule: MethodRule,
): ServerStreamMethod<Request, Response> {
  return { kind: 'serverStream', path, request, response, rule };
}

export function clientStream<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
  rule: MethodRule,
): ClientStreamMethod<Request, Response> {
  return { kind: 'clientStream', path, request, response, rule };
}

/** Declares a call with independent streams of requests and answers. */
export function bidi<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
  rule: MethodRule,
): BidiMethod<Request, Response> {
  return { kind: 'bidi', path, request, response, rule };
}

/** What a transport knows about a call, before an entrance has identified the caller. */
export interface Arrival {
  /** The caller's verified certificate in DER; null if the caller sent none or uses a unix socket. */
  readonly peerCertificate: Uint8Array | null;
  /** `address:port`, or the socket's path. */
  readonly peerAddress: string;
  /** Aborts when the caller cancels or disconnects. */
  readonly signal: AbortSignal;
  /** The newest format that the caller knows; null if that is unknown. Absent = the caller has this version. */
  readonly callerFormat?: number | null | undefined;
  header(name: string): string | undefined;
}

/** An object before and after a transaction; undefined where it does not exist. */
export interface ObjectChange {
  readonly before: StoreObject | undefined;
  readonly after: StoreObject | undefined;
}

/** The entry of a call that is in progress. */
export interface Trail {
  /** The value of `TRAIL_HEADER`. */
  readonly header: string;
  /** Adds changes that were committed. */
  changed(changes: readonly ObjectChange[]): void;
}

declare const IS_CALL: unique symbol;

/** A call with its caller. Only entrances make one, with `createCall` of proto/gate.ts. */
export interface Call extends Arrival {
  readonly caller: Caller;
  /** Present while the audit log records the call. */
  readonly trail?: Trail;
  readonly [IS_CALL]: true;
}

/** What a handler needs that does the same for every caller. */
export type Cancellable = Pick<Call, 'signal'>;

export type Method =
  | UnaryMethod<unknown, unknown>
  | ServerStreamMethod<unknown, unknown>
  | ClientStreamMethod<unknown, unknown>
  | BidiMethod<unknown, unknown>;

export type MethodTable = Readonly<Record<string, Method>>;

/** Returns the name of a method in its .proto file. */
export function methodName({ path }: Pick<Method, 'path'>): string {
  return path.slice(path.lastIndexOf('/') + 1);
}

type HandlerOf<Method, Context> =
  Method extends UnaryMethod<infer Request, infer Response>
    ? (request: Request, call: Context) => Promise<Response>
    : Method extends ServerStreamMethod<infer Request, infer Response>
      ? (request: Request, call: Context) => AsyncIterable<Response>
      : Method extends ClientStreamMethod<infer Request, infer Response>
        ? (requests: AsyncIterable<Request>, call: Context) => Promise<Response>
        : Method extends BidiMethod<infer Request, infer Response>
          ? (requests: AsyncIterable<Request>, call: Context) => AsyncIterable<Response>
          : never;

export type Handlers<Table extends MethodTable, Context = Call> = {
  readonly [Name in keyof Table]: HandlerOf<Table[Name], Context>;
};

export interface CallSettings {
  /** The timeout; Infinity disables it. Calls that stream their responses have no timeout by default. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  readonly headers?: Readonly<Record<string, string>>;
}

type ClientOf<Method> =
  Method extends UnaryMethod<infer Request, infer Response>
    ? (request: Request, settings?: CallSettings) => Promise<Response>
    : Method extends ServerStreamMethod<infer Request, infer Response>
      ? (request: Request, settings?: CallSettings) => AsyncIterable<Response>
      : Method extends ClientStreamMethod<infer Request, infer Response>
        ? (requests: AsyncIterable<Request>, settings?: CallSettings) => Promise<Response>
        : Method extends BidiMethod<infer Request, infer Response>
          ? (requests: AsyncIterable<Request>, settings?: CallSettings) => AsyncIterable<Response>
          : never;

export type RpcClient<Table extends MethodTable> = {
  readonly [Name in keyof Table]: ClientOf<Table[Name]>;
};
