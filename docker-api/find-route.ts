import { invalidArgument, notFound, SkepError } from '../lib/errors.ts';
import { MAX_API_VERSION, requireApiVersion } from './api-version.ts';
import type { MissingRoute, Route } from './endpoint.ts';

export interface FoundRoute {
  readonly route: Route;
  readonly version: number;
  readonly parameters: Readonly<Record<string, string>>;
}

/** Returns the route of a request. Throws NOT_FOUND, UNIMPLEMENTED, or INVALID_ARGUMENT (bad path or API version). */
export type FindRoute = (method: string, path: string) => FoundRoute;

const PATH_PARAMETER = /\{(\w+)(\.\.\.)?\}/g;

function patternOf({ method, path }: Pick<Route, 'method' | 'path'>) {
  const source = path.replace(PATH_PARAMETER, (_all, name: string, ellipsis?: string) =>
    ellipsis === undefined ? `(?<${name}>[^/]+)` : `(?<${name}>.+)`,
  );
  return { method, expression: new RegExp(`^${source}$`, 's') };
}

function decodePath(path: string): string {
  try {
    return decodeURIComponent(path);
  } catch (cause) {
    throw invalidArgument('the path is not a valid URL', { cause });
  }
}

export function createRouter(routes: readonly Route[], missing: readonly MissingRoute[]): FindRoute {
  const supportedPatterns = routes.map((route) => ({ route, ...patternOf(route) }));
  const missingPatterns = missing.map((route) => ({ route, ...patternOf(route) }));
  return (method, encoded) => {
    const fullPath = decodePath(encoded);
    const [, versionText, rest = fullPath] = /^\/v(\d[\d.]*)(\/.*)$/s.exec(fullPath) ?? [];
    const version = versionText === undefined ? MAX_API_VERSION : requireApiVersion(versionText);
    for (const { route, method: wanted, expression } of supportedPatterns) {
      const match = wanted === method ? expression.exec(rest) : null;
      if (match !== null) return { route, version, parameters: { ...match.groups } };
    }
    const found = missingPatterns.find(
      (pattern) => pattern.method === method && pattern.expression.test(rest),
    );
    if (found === undefined) throw notFound('page not found');
    const { path, instead } = found.route;
    throw new SkepError('UNIMPLEMENTED', `Skep does not serve ${method} ${path}: ${instead}`);
  };
}
