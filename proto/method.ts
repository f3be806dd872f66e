import type { Codec } from './codec.ts';

export const DEFAULT_CALL_TIMEOUT_MS = 15_000;
/** The timeout of calls such as init and join, in which the daemon waits for its disk and for the managers. */
export const SWARM_CALL_TIMEOUT_MS = 120_000;
export const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;

interface MethodBase<Request, Response> {
  readonly path: string;
  readonly request: Codec<Request>;
  readonly response: Codec<Response>;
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
): UnaryMethod<Request, Response> {
  return { kind: 'unary', path, request, response };
}

export function serverStream<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
): ServerStreamMethod<Request, Response> {
  return { kind: 'serverStream', path, request, response };
}

export function clientStream<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
): ClientStreamMethod<Request, Response> {
  return { kind: 'clientStream', path, request, response };
}

/** Declares a call with independent streams of requests and answers. */
export function bidi<Request, Response>(
  path: string,
  request: Codec<Request>,
  response: Codec<Response>,
): BidiMethod<Request, Response> {
  return { kind: 'bidi', path, request, response };
}

export interface Call {
  /** The caller's verified certificate in DER; null if the caller sent none or uses a unix socket. */
  readonly peerCertificate: Uint8Array | null;
  /** `address:port`, or the socket's path. */
  readonly peerAddress: string;
  /** Aborts when the caller cancels or disconnects. */
  readonly signal: AbortSignal;
  /** The newest format that the caller knows; null if that is unknown. Absent = the caller has this version. */
  readonly callerFormat?: number | null;
  header(name: string): string | undefined;
}

export type Method =
  | UnaryMethod<unknown, unknown>
  | ServerStreamMethod<unknown, unknown>
  | ClientStreamMethod<unknown, unknown>
  | BidiMethod<unknown, unknown>;

export type MethodTable = Readonly<Record<string, Method>>;

type HandlerOf<Method> =
  Method extends UnaryMethod<infer Request, infer Response>
    ? (request: Request, call: Call) => Promise<Response>
    : Method extends ServerStreamMethod<infer Request, infer Response>
      ? (request: Request, call: Call) => AsyncIterable<Response>
      : Method extends ClientStreamMethod<infer Request, infer Response>
        ? (requests: AsyncIterable<Request>, call: Call) => Promise<Response>
        : Method extends BidiMethod<infer Request, infer Response>
          ? (requests: AsyncIterable<Request>, call: Call) => AsyncIterable<Response>
          : never;

export type Handlers<Table extends MethodTable> = { readonly [Name in keyof Table]: HandlerOf<Table[Name]> };

export interface CallSettings {
  /** The timeout; Infinity disables it. Calls that stream their responses have no timeout by default. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  readonly headers?: Readonly<Record<string, string>>;
}

type CallerOf<Method> =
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
  readonly [Name in keyof Table]: CallerOf<Table[Name]>;
};
