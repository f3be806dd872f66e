import { isPrivateAddress } from '../../cluster/core/server-facts.ts';

/** Branches whose pushes are deployed; the first one wins when a push has both. */
const DEPLOYED = ['refs/heads/main', 'refs/heads/master'];

/** One line of the input of git's pre-receive hook. */
export interface PushedRef {
  readonly before: string;
  readonly after: string;
  readonly ref: string;
}

export interface PushPlan {
  /** Absent when the push has nothing to deploy. */
  readonly deployed?: PushedRef;
  /** Messages for the user about the refs that are not deployed. */
  readonly notes: readonly string[];
}

/** Reports whether a commit ID is all zeros, which is how git marks a ref that is new or deleted in a push. */
export function isAbsent(commit: string): boolean {
  return /^0+$/.test(commit);
}

export function parsePushedRefs(input: string): readonly PushedRef[] {
  return input.split('\n').flatMap((line) => {
    const [, before, after, ref] = /^([0-9a-f]+) ([0-9a-f]+) (.+)$/.exec(line) ?? [];
    return before === undefined || after === undefined || ref === undefined ? [] : [{ before, after, ref }];
  });
}

/** Decides what a push to the repository `name` deploys. */
export function planPush(name: string, refs: readonly PushedRef[]): PushPlan {
  const candidates = DEPLOYED.flatMap((branch) => refs.filter(({ ref }) => ref === branch));
  const deployed = candidates.find(({ after }) => !isAbsent(after));
  const notes = refs
    .filter((pushed) => pushed !== deployed)
    .map(({ ref, after }) => {
      const short = ref.replace(/^refs\/(?:heads|tags)\//, '');
      const reason = DEPLOYED.includes(ref) ? 'main takes precedence' : 'only main and master are deployed';
      if (!isAbsent(after)) return `Stored ${short} without a deploy: ${reason}`;
      return DEPLOYED.includes(ref) ? `Deleted ${short}; ${name} keeps running` : `Deleted ${short}`;
    });
  return deployed === undefined ? { notes } : { deployed, notes };
}

const SSH_PORT = '22';
const UNKNOWN_HOST = 'YOUR-SERVER';

export interface PushTarget {
  /** The user who owns the repository. */
  readonly user: string;
  /** SSH_CONNECTION: addresses and ports of client and server; empty without SSH. */
  readonly connection: string;
  /** The address of the node, for a call without SSH. */
  readonly nodeAddress: string;
}

/** Returns the address of a repository in the home folder of a user, for `git remote add`. */
export function pushUrl(name: string, { user, connection, nodeAddress }: PushTarget): string {
  const [client, , own = nodeAddress, port = SSH_PORT] = connection === '' ? [] : connection.split(' ');
  // Behind the NAT of a cloud, the server does not know the address that the client used.
  const isTranslated = client !== undefined && isPrivateAddress(own) && !isPrivateAddress(client);
  const address = isTranslated ? UNKNOWN_HOST : own;
  const host = address.includes(':') && !address.startsWith('[') ? `[${address}]` : address;
  return port === SSH_PORT ? `${user}@${host}:${name}` : `ssh://${user}@${host}:${port}/~/${name}`;
}
