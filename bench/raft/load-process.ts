// Clients of Skep or etcd. Each sends its next request after the previous response.
import { randomBytes } from 'node:crypto';
import { ChannelCredentials } from '@grpc/grpc-js';
import { connect } from '../../proto/rpc.ts';
import { serveQuestions } from './child.ts';
import { connectEtcd } from './etcd-client.ts';
import { keyValueMethods } from './key-value.ts';

export interface LoadSettings {
  /** `grpc` calls a member of Skep, which answers without the consensus. */
  readonly side: 'skep' | 'etcd' | 'grpc';
  /** The address of the leader, `host:port`. */
  readonly address: string;
}

/** The question `stop` ends a run early. */
export interface LoadQuestion {
  readonly kind: 'put' | 'get';
  readonly clients: number;
  readonly forMs: number;
  /** The default is 256. */
  readonly valueBytes?: number;
  /** The total rate of all clients; absent = no limit. */
  readonly perSecond?: number;
  /** The number of different keys. The default is 10,000. */
  readonly keys?: number;
  /** The maximum number of calls. */
  readonly calls?: number;
}

export interface LoadResult {
  readonly perSecond: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly slowestMs: number;
  readonly failed: number;
}

type Call = (kind: LoadQuestion['kind'], key: string, value: Uint8Array) => Promise<unknown>;

serveQuestions<LoadSettings>(async (settings) => {
  const call = settings.side === 'etcd' ? await callEtcd(settings.address) : callSkep(settings);
  const stop = { isRequested: false };
  return async (question) => {
    stop.isRequested = question === 'stop';
    return question === 'stop' ? undefined : run(call, question as LoadQuestion, stop);
  };
});

function callSkep({ side, address }: LoadSettings): Call {
  const { call } = connect(keyValueMethods, address, ChannelCredentials.createInsecure());
  if (side === 'grpc') return (_kind, key, value) => call.ignore({ key, value });
  const none = new Uint8Array(0);
  return (kind, key, value) => (kind === 'put' ? call.put({ key, value }) : call.get({ key, value: none }));
}

async function callEtcd(address: string): Promise<Call> {
  const client = await connectEtcd(address);
  return (kind, key, value) =>
    kind === 'put' ? client.put(key).value(Buffer.from(value)).exec() : client.get(key).buffer();
}

async function run(
  call: Call,
  question: LoadQuestion,
  stop: { readonly isRequested: boolean },
): Promise<LoadResult> {
  const { kind, clients, forMs, valueBytes = 256, keys = 10_000, calls = Infinity, perSecond } = question;
  const value = randomBytes(valueBytes);
  const pauseMs = perSecond === undefined ? 0 : (clients * 1_000) / perSecond;
  const latencies: number[] = [];
  let failed = 0;
  let nextKey = 0;
  const startedAtMs = performance.now();
  const untilMs = startedAtMs + forMs;
  const loop = async (): Promise<void> => {
    while (performance.now() < untilMs && !stop.isRequested && nextKey < calls) {
      const calledAtMs = performance.now();
      try {
        await call(kind, `key-${nextKey++ % keys}`, value);
        latencies.push(performance.now() - calledAtMs);
      } catch {
        failed++;
      }
      const restMs = calledAtMs + pauseMs - performance.now();
      if (restMs > 0) await new Promise((resolve) => setTimeout(resolve, restMs));
    }
  };
  await Promise.all(Array.from({ length: clients }, loop));
  const seconds = (performance.now() - startedAtMs) / 1_000;
  const sorted = latencies.sort((left, right) => left - right);
  const at = (part: number): number => sorted[Math.floor((sorted.length - 1) * part)] ?? Number.NaN;
  return { perSecond: sorted.length / seconds, medianMs: at(0.5), p99Ms: at(0.99), slowestMs: at(1), failed };
}
