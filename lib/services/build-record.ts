import type { BuildRecord } from '../domain/objects.ts';

/** Every manager keeps the log in memory, for each revision of each service. */
export const MAX_BUILD_LOG_LENGTH = 4_000;

/** Returns the record with the end of its log, which starts with a whole line if there is one. */
export function boundedBuild(build: BuildRecord): BuildRecord {
  if (build.log.length <= MAX_BUILD_LOG_LENGTH) return build;
  const end = build.log.slice(-MAX_BUILD_LOG_LENGTH);
  // Half of a surrogate pair would not survive being stored.
  const log = end.slice(end.slice(0, -1).indexOf('\n') + 1).replace(/^[\udc00-\udfff]/, '');
  return { ...build, log, isCut: true };
}
