import { credentials } from '@grpc/grpc-js';

import { SkepError } from '../lib/errors.ts';
import { type CallSettings, connect, type MethodTable } from './rpc.ts';
import * as services from './services.ts';

const METHODS = Object.values<MethodTable>(services).flatMap((table) => Object.values(table));

export async function* callThroughGrpc(
  { address, path }: { readonly address: string; readonly path: string },
  request: unknown,
  settings: CallSettings,
): AsyncGenerator<unknown> {
  const called = METHODS.find((method) => method.path === path);
  if (called === undefined) throw new SkepError('UNIMPLEMENTED', `unknown call ${path}`);
  const { call, close } = connect({ called }, address, credentials.createInsecure());
  const outcome: unknown = call.called(request as never, settings);
  try {
    if (called.kind === 'unary' || called.kind === 'clientStream') yield await outcome;
    else yield* outcome as AsyncIterable<unknown>;
  } finally {
    close();
  }
}
