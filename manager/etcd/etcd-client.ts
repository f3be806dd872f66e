import { isIP } from 'node:net';
import { checkServerIdentity } from 'node:tls';
import {
  Channel,
  type ClientOptions,
  credentials,
  InterceptingCall,
  type Interceptor,
  Metadata,
  status,
} from '@grpc/grpc-js';
import type { Etcd3, IKeyValue, IOptions, IRequestOp, IWatchResponse } from 'etcd3';
import { describeError, ensureError, SkepError } from '../../lib/errors.ts';
import type {
  Condition,
  KeyValue,
  Operation,
  RangeAnswer,
  RangeRequest,
  TransactionAnswer,
  TransactionRequest,
  WatchEvent,
  Watcher,
} from './core/etcd-request.ts';

/** The deadline of a call. etcd's own limit for a write is 5 s plus two elections. */
const CALL_TIMEOUT_MS = 3_000;
/** The deadline of a login, which etcd makes slow on purpose. A login may outlast the call that started it. */
const LOGIN_TIMEOUT_MS = 15_000;
/** The largest response is a page of entries: at most 64 MiB plus framing. */
const MAX_ANSWER_BYTES = 72 * 1024 * 1024;
/** Must stay above 5 s, because etcd disconnects clients that ping more often. */
const PING_EVERY_MS = 10_000;
const PING_TIMEOUT_MS = 3_000;
const MAX_RECONNECT_BACKOFF_MS = 1_000;

/** The root certificates for verifying etcd, and this manager's client certificate if it has one. */
export interface EtcdTls {
  readonly rootCertificatePem: string;
  readonly own?: { readonly certificatePem: string; readonly keyPem: string };
}

/** The credentials for etcd; empty without authentication. */
export interface EtcdAccess {
  readonly tls?: EtcdTls;
  readonly login?: EtcdLogin;
}

/**
 * Calls go to one member and are never repeated here, because only the caller knows whether that is safe.
 * They reject with UNAVAILABLE when the result is unknown, and with another code when etcd refused.
 */
export interface EtcdClient {
  transact(request: TransactionRequest): Promise<TransactionAnswer>;
  range(request: RangeRequest): Promise<RangeAnswer>;
  /** Watches from `revision` on, inclusive. */
  watch(
    range: { readonly key: string; readonly end: string },
    revision: number,
    watcher: Watcher,
  ): () => void;
  grantLease(ttlSeconds: number): Promise<{ readonly id: string; readonly ttlMs: number }>;
  /** Resolves with the remaining time to live; 0 when the lease has ended. */
  renewLease(id: string, timeoutMs: number): Promise<number>;
  revokeLease(id: string, timeoutMs: number): Promise<void>;
  /** Removes the history before `revision`. */
  compact(revision: number): Promise<void>;
  close(): void;
}

/** The error classes that guarantee that etcd changed nothing. */
const REFUSALS: ReadonlyMap<string, SkepError['code']> = new Map([
  ['GRPCInvalidArgumentError', 'INVALID_ARGUMENT'],
  ['GRPCResourceExhastedError', 'RESOURCE_EXHAUSTED'],
  ['GRPCFailedPreconditionError', 'FAILED_PRECONDITION'],
  ['GRPCOutOfRangeError', 'FAILED_PRECONDITION'],
  ['GRPCNotFoundError', 'NOT_FOUND'],
  ['EtcdLeaseInvalidError', 'NOT_FOUND'],
  ['EtcdPermissionDeniedError', 'PERMISSION_DENIED'],
  ['GRPCUnauthenticatedError', 'UNAUTHENTICATED'],
  ['EtcdAuthenticationFailedError', 'UNAUTHENTICATED'],
]);

/** Loads the etcd library (only here) and creates a client, which connects on the first call. */
export async function createEtcdClient(
  options: EtcdAccess & { readonly endpoints: readonly string[] },
): Promise<EtcdClient> {
  const { Etcd3: Client } = await import('etcd3');
  const scheme = options.tls === undefined ? 'http' : 'https';
  const members = options.endpoints.map((endpoint) => {
    // A token is only valid at one member of etcd. The first call requests one.
    const etcd: Etcd3 = new Client(clientOptions(`${scheme}://${endpoint}`, options, () => etcd));
    return { endpoint, etcd };
  });
  // Each member gets a separate client, because a shared client would pick a random member for each call, even a member
  // that has failed.
  let currentMember = 0;
  const call = async <Answer>(run: (etcd: Etcd3) => Promise<Answer>): Promise<Answer> => {
    const usedMember = currentMember;
    const member = members[usedMember];
    if (member === undefined) throw new SkepError('INVALID_ARGUMENT', 'no etcd endpoint was given');
    try {
      return await run(member.etcd);
    } catch (thrown) {
      const error = toCallError(ensureError(thrown), member.endpoint);
      if (error.code === 'UNAVAILABLE' && currentMember === usedMember) {
        currentMember = (usedMember + 1) % members.length;
      }
      throw error;
    }
  };
  return {
    transact: (request) => call((etcd) => transact(etcd, request)),
    range: (request) => call((etcd) => range(etcd, request)),
    watch: (keys, revision, watcher) => openWatch(call, keys, revision, watcher),
    grantLease: (ttlSeconds) =>
      call(async ({ leaseClient }) => {
        const answer = await leaseClient.leaseGrant({ TTL: ttlSeconds }, deadlineAfter(CALL_TIMEOUT_MS));
        return { id: answer.ID, ttlMs: Number(answer.TTL) * 1_000 };
      }),
    renewLease: (id, timeoutMs) => call((etcd) => renewLease(etcd, id, timeoutMs)),
    revokeLease: (id, timeoutMs) =>
      call(async ({ leaseClient }) => {
        await leaseClient.leaseRevoke({ ID: id }, deadlineAfter(timeoutMs));
      }),
    compact: (revision) =>
      call(async ({ kv }) => {
        await kv.compact({ revision }, deadlineAfter(CALL_TIMEOUT_MS));
      }),
    close: () => {
      for (const { etcd } of members) etcd.close();
    },
  };
}

async function tokenOf(etcd: Etcd3, { user, password }: EtcdLogin): Promise<string> {
  const request = { name: user, password };
  return (await etcd.auth.authenticate(request, deadlineAfter(LOGIN_TIMEOUT_MS))).token;
}

function clientOptions(host: string, { tls, login }: EtcdAccess, client: () => Etcd3): IOptions {
  const noListener = (): { dispose(): void } => ({ dispose: () => undefined });
  // Neither repeat calls nor block members after an error.
  const noPolicy: NonNullable<NonNullable<IOptions['faultHandling']>['global']> = {
    _altReturn: undefined as never,
    onSuccess: noListener,
    onFailure: noListener,
    execute: async (run) => run({ signal: new AbortController().signal }),
  };
  return {
    hosts: host,
    ...(tls === undefined ? {} : { credentials: credentialsOf(tls) }),
    faultHandling: { global: noPolicy, host: () => noPolicy },
    grpcOptions: {
      'grpc.max_receive_message_length': MAX_ANSWER_BYTES,
      'grpc.keepalive_time_ms': PING_EVERY_MS,
      'grpc.keepalive_timeout_ms': PING_TIMEOUT_MS,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': MAX_RECONNECT_BACKOFF_MS,
      'grpc.use_local_subchannel_pool': 1,
      // A proxy in the environment is only meant for registries.
      'grpc.enable_http_proxy': 0,
      ...(tls === undefined ? {} : optionsForAddress(host, tls)),
      ...(login === undefined ? {} : { interceptors: [createLogin(() => tokenOf(client(), login))] }),
    },
  };
}

function credentialsOf({ rootCertificatePem, own }: EtcdTls): NonNullable<IOptions['credentials']> {
  const rootCertificate = Buffer.from(rootCertificatePem);
  if (own === undefined) return { rootCertificate };
  return { rootCertificate, certChain: Buffer.from(own.certificatePem), privateKey: Buffer.from(own.keyPem) };
}

/**
 * gRPC sends the host as the server name of TLS, where Node.js refuses an IP address. Such a member gets another name,
 * and its certificate must still have the address.
 */
function optionsForAddress(url: string, tls: EtcdTls): ClientOptions {
  const host = url.replace(/^https:\/\/\[?|\]?(?::\d+)?$/g, '');
  if (isIP(host) === 0) return {};
  const { rootCertificate, privateKey, certChain } = credentialsOf(tls);
  const checked = credentials.createSsl(rootCertificate, privateKey, certChain, {
    checkServerIdentity: (_name, certificate) => checkServerIdentity(host, certificate),
  });
  return {
    'grpc.ssl_target_name_override': 'etcd',
    channelFactoryOverride: (address, _credentials, options) => new Channel(address, checked, options),
  };
}

function deadlineAfter(timeoutMs: number): { readonly deadline: number } {
  return { deadline: Date.now() + timeoutMs };
}

function toCallError(error: Error, endpoint: string): SkepError {
  if (error.message.includes('database space exceeded')) {
    return new SkepError('RESOURCE_EXHAUSTED', `etcd at ${endpoint} is out of space and accepts no writes`, {
      help: 'compact and defragment it, then clear the alarm: etcdctl alarm disarm',
      cause: error,
    });
  }
  if (error.message.includes('user name is empty')) {
    return new SkepError('UNAUTHENTICATED', `etcd at ${endpoint} requires a user`, {
      help: 'start skepd with --etcd-user and --etcd-password-file',
      cause: error,
    });
  }
  const code = REFUSALS.get(error.constructor.name);
  if (code !== undefined) {
    return new SkepError(code, `etcd at ${endpoint} refused a call`, { cause: error });
  }
  return new SkepError('UNAVAILABLE', `etcd at ${endpoint} did not respond`, {
    help: 'check that a majority of its members is up and reachable from here',
    cause: error,
  });
}

async function transact({ kv }: Etcd3, request: TransactionRequest): Promise<TransactionAnswer> {
  const answer = await kv.txn(
    {
      compare: request.conditions.map(toCompare),
      success: request.steps.map(toRequestOp),
      failure: (request.otherwise ?? []).map(toRequestOp),
    },
    deadlineAfter(CALL_TIMEOUT_MS),
  );
  return {
    succeeded: answer.succeeded,
    revision: Number(answer.header.revision),
    found: answer.responses.map(({ response_range: found }) => {
      const first = found?.kvs[0];
      return first === undefined ? undefined : toKeyValue(first);
    }),
  };
}

function toCompare({ what, key, revision }: Condition) {
  const target = { key: Buffer.from(key), result: 'Equal' } as const;
  return what === 'created'
    ? { ...target, target: 'Create' as const, create_revision: revision }
    : { ...target, target: 'Mod' as const, mod_revision: revision };
}

function toRequestOp(operation: Operation): IRequestOp {
  const key = Buffer.from(operation.key);
  if (operation.kind === 'get') return { request_range: { key } };
  if (operation.kind === 'delete') {
    return {
      request_delete_range: {
        key,
        ...(operation.end === undefined ? {} : { range_end: Buffer.from(operation.end) }),
      },
    };
  }
  const { value } = operation;
  return {
    request_put: {
      key,
      value: Buffer.from(value.buffer, value.byteOffset, value.byteLength),
      ...(operation.lease === undefined ? {} : { lease: operation.lease }),
    },
  };
}

function toKeyValue(found: IKeyValue): KeyValue {
  return {
    key: found.key.toString(),
    value: found.value,
    createRevision: Number(found.create_revision),
    modRevision: Number(found.mod_revision),
    version: Number(found.version),
    lease: found.lease,
  };
}

async function range({ kv }: Etcd3, request: RangeRequest): Promise<RangeAnswer> {
  const answer = await kv.range(
    {
      key: Buffer.from(request.key),
      range_end: Buffer.from(request.end),
      limit: request.limit,
      ...(request.revision === undefined ? {} : { revision: request.revision }),
      keys_only: request.isKeysOnly ?? false,
    },
    deadlineAfter(CALL_TIMEOUT_MS),
  );
  return {
    revision: Number(answer.header.revision),
    keys: answer.kvs.map(toKeyValue),
    hasMore: answer.more,
  };
}

/** Opens a separate stream for each renewal, so that it has a deadline and can use another member after an error. */
async function renewLease({ leaseClient }: Etcd3, id: string, timeoutMs: number): Promise<number> {
  const stream = await leaseClient.leaseKeepAlive(deadlineAfter(timeoutMs));
  try {
    return await new Promise((resolve, reject) => {
      stream.on('data', ({ TTL }) => resolve(Math.max(0, Number(TTL) * 1_000)));
      stream.on('error', reject);
      stream.on('end', () => reject(new Error('the stream of renewals ended')));
      stream.write({ ID: id });
    });
  } finally {
    stream.end();
  }
}

function openWatch(
  call: (run: (etcd: Etcd3) => Promise<void>) => Promise<void>,
  { key, end }: { readonly key: string; readonly end: string },
  revision: number,
  watcher: Watcher,
): () => void {
  let isOver = false;
  let cancel = (): void => undefined;
  const finish = (report: () => void): void => {
    if (isOver) return;
    isOver = true;
    cancel();
    report();
  };
  const run = async ({ watchClient }: Etcd3): Promise<void> => {
    const stream = await watchClient.watch();
    cancel = () => {
      // Without `end`, the library considers the member failed and closes all its connections.
      stream.end();
      stream.cancel();
    };
    await new Promise<void>((resolve, reject) => {
      stream.on('error', (error) => (isOver ? resolve() : reject(error)));
      if (isOver) return cancel();
      stream.on('end', () => reject(new Error('the stream of changes ended')));
      stream.on('data', (answer: IWatchResponse) => {
        if (isOver) return resolve();
        if (answer.canceled) {
          if (Number(answer.compact_revision) === 0) return reject(new Error(answer.cancel_reason));
          finish(() => watcher.onEnd({ kind: 'compacted' }));
          return resolve();
        }
        if (answer.events.length > 0) watcher.onEvents(answer.events.map(toWatchEvent), !answer.fragment);
      });
      stream.write({
        create_request: {
          key: Buffer.from(key),
          range_end: Buffer.from(end),
          start_revision: revision,
          fragment: true,
        },
      });
    });
  };
  call(run).catch((thrown: unknown) => {
    finish(() => watcher.onEnd({ kind: 'broken', error: ensureError(thrown) }));
  });
  return () => finish(() => undefined);
}

function toWatchEvent({ type, kv }: IWatchResponse['events'][number]): WatchEvent {
  return { kind: type === 'Delete' ? 'delete' : 'put', key: toKeyValue(kv) };
}

interface EtcdLogin {
  readonly user: string;
  readonly password: string;
}

const AUTHENTICATE = '/etcdserverpb.Auth/Authenticate';
/**
 * The errors for an outdated token. etcd forgets tokens after some minutes, and all of them when its users change. The
 * last text is the error for a call without a token, after authentication was enabled.
 */
const OUTDATED_TOKEN = /invalid auth token|revision (?:in header|of auth store) is old|user name is empty/;
const AUTHENTICATION_DISABLED = /authentication is not enabled/;

/** The library's errors only contain the status in their text: `14 UNAVAILABLE: No connection established`. */
function statusOf(message: string): { readonly code: status; readonly details: string } {
  const [, code = String(status.UNAVAILABLE), details = message] =
    /^(\d+) [A-Z_]+: (.*)$/s.exec(message) ?? [];
  return { code: Number(code), details };
}

/**
 * Adds the token of the user to every call. The built-in login of the etcd3 library would use a proxy, and leave
 * connections open.
 */
function createLogin(authenticate: () => Promise<string>): Interceptor {
  /** Resolves with undefined when etcd requires no token. */
  let token: Promise<string | undefined> | undefined;
  const login = (): Promise<string | undefined> =>
    authenticate().catch((thrown: unknown) => {
      if (AUTHENTICATION_DISABLED.test(describeError(thrown))) return undefined;
      throw thrown;
    });
  return (options, nextCall) => {
    if (options.method_definition.path === AUTHENTICATE) return new InterceptingCall(nextCall(options));
    return new InterceptingCall(nextCall(options), {
      start: (metadata, listener, next) => {
        token ??= login();
        const used = token;
        const forget = (): void => {
          if (token === used) token = undefined;
        };
        used.then(
          (text) => {
            if (text !== undefined) metadata.set('token', text);
            next(metadata, {
              onReceiveStatus: (end, pass) => {
                if (!OUTDATED_TOKEN.test(end.details)) return pass(end);
                forget();
                // The next attempt uses a new token.
                pass({ ...end, code: status.UNAVAILABLE, details: 'the token of the user is out of date' });
              },
            });
          },
          (thrown: unknown) => {
            forget();
            listener.onReceiveStatus({ ...statusOf(describeError(thrown)), metadata: new Metadata() });
          },
        );
      },
    });
  };
}
