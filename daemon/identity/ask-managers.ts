import type { ChannelCredentials } from '@grpc/grpc-js';
import { SkepError } from '../../lib/errors.ts';
import { connect, type MethodTable, type RpcClient } from '../../proto/rpc.ts';
import { channelCredentials } from './channel-credentials.ts';
import type { IdentityHolder } from './node-identity.ts';

/** An action that uses a connection to a manager. */
type Action<Table extends MethodTable, Result> = (calls: RpcClient<Table>) => Promise<Result>;

/** Connects to a manager for the duration of an action. */
export async function withManager<Table extends MethodTable, Result>(
  table: Table,
  address: string,
  credentials: ChannelCredentials,
  action: Action<Table, Result>,
): Promise<Result> {
  const connection = connect(table, address, credentials);
  try {
    return await action(connection.call);
  } finally {
    connection.close();
  }
}

/** Tries the managers in turn until the action succeeds. Throws the last error. */
export async function withAnyManager<Table extends MethodTable, Result>(
  table: Table,
  addresses: Iterable<string>,
  identities: IdentityHolder,
  action: Action<Table, Result>,
): Promise<Result> {
  let failure: unknown = new SkepError('UNAVAILABLE', 'this node knows no other manager');
  for (const address of addresses) {
    try {
      return await withManager(table, address, channelCredentials(identities), action);
    } catch (thrown) {
      failure = thrown;
    }
  }
  throw failure;
}
