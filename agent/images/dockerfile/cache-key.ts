import { createHash } from 'node:crypto';
import type { BuildAction, BuildOperation, RunMount } from './build-plan.ts';
import { PROXY_ARGS } from './plan-build.ts';
import type { RemoteSource } from './remote-source.ts';

/** Increment this to invalidate all cached steps when an unchanged operation starts to give a different result. */
const KEY_VERSION = 1;

function hash(value: unknown): string {
  return `sha256:${createHash('sha256').update(JSON.stringify(value)).digest('hex')}`;
}

/** Returns the key before the first operation. `layers` are digests, lowest first; the epoch is in seconds. */
export function baseKey(layers: readonly string[], sourceDateEpoch: number | null): string {
  return hash([KEY_VERSION, 'base', layers, sourceDateEpoch]);
}

/** Returns a mount's part of the key. The source stage is omitted: a bind mount's files are hashed in `inputs`. */
function mountParts(mount: RunMount): readonly unknown[] {
  switch (mount.kind) {
    case 'bind':
      return ['bind', mount.target, mount.source, mount.readOnly];
    case 'tmpfs':
      return ['tmpfs', mount.target, mount.sizeBytes];
    case 'secret':
      return ['secret', mount.id, mount.target, mount.environment, mount.mode, mount.uid, mount.gid];
    case 'cache':
      return [
        'cache',
        mount.id,
        mount.target,
        mount.readOnly,
        mount.source,
        mount.mode,
        mount.uid,
        mount.gid,
      ];
  }
}

/** Returns a remote source's part of the key. The address is omitted, because the content is hashed in `inputs`. */
function remoteParts(remote: RemoteSource): readonly unknown[] {
  return remote.kind === 'file' ? ['file', remote.name, remote.unpacks] : ['git', remote.keepsGitFolder];
}

function actionParts(action: Exclude<BuildAction, { kind: 'config' }>, ownEnv: ReadonlySet<string>): unknown {
  switch (action.kind) {
    case 'run': {
      // Proxy variables depend on the build machine, so they are not part of the key unless ENV has set them.
      const env = action.env.filter(
        (line) => ownEnv.has(line) || !PROXY_ARGS.includes(line.split('=', 1)[0] ?? ''),
      );
      const { argv, workdir, user, network, script } = action;
      const scriptParts = script === null ? null : [script.name, script.content];
      const privileges = action.isPrivileged ? ['privileged'] : [];
      return [
        'run',
        argv,
        env,
        workdir,
        user,
        network,
        scriptParts,
        action.mounts.map(mountParts),
        ...privileges,
      ];
    }
    case 'copy': {
      const inline = action.inline.map((file) => [file.name, file.content]);
      const { unpacks, sources, destination, owner, mode, exclude } = action;
      // The first release used `true` here. It did not copy the modes of parent folders, so its cache must not match.
      const keepsParents = action.keepsParents ? 'with modes' : false;
      const change = action.modeChange === undefined ? [] : [action.modeChange.text];
      const remotes = action.remotes.length === 0 ? [] : [action.remotes.map(remoteParts)];
      const flags = [exclude, keepsParents, ...change, ...remotes];
      return ['copy', unpacks, sources, inline, destination, owner, mode, ...flags];
    }
    case 'folder':
      return ['folder', action.path, action.user];
  }
}

/**
 * Returns the cache key after an operation. An operation that changes only the configuration leaves the key unchanged;
 * its effect is in the environment, user and working directory of later operations. `inputs` are the digests of the
 * files that the operation reads, in order: the sources of `copy`, or the bind mounts of `run`. The contents of secrets
 * and cache mounts are not part of the key.
 */
export function operationKey(
  parentKey: string,
  operation: BuildOperation,
  inputs: readonly string[],
): string {
  const { action, config } = operation;
  if (action.kind === 'config') return parentKey;
  return hash([KEY_VERSION, parentKey, actionParts(action, new Set(config.env)), inputs]);
}
