import { formatReference, parseReference } from '../../lib/images/image-reference.ts';
import { MAX_SECRET_BYTES } from '../../lib/services/file-versions.ts';
import { quote } from '../../lib/text/requirements.ts';
import { resolveFrom } from '../compose/paths.ts';
import {
  entriesOf,
  isTrue,
  itemsOf,
  type Mapping,
  textListOf,
  textOf,
  type Value,
  valueAt,
} from '../text/tree.ts';
import { contentOf } from './files.ts';
import { attempt } from './key-handlers.ts';
import type { DesiredBuild, NamedContext } from './objects.ts';
import { isExternal, nameOf, type Scope } from './scope.ts';

/** Unsupported build keys that would change the result, each with an alternative for the warning. */
export const UNSUPPORTED_KEYS: Readonly<Record<string, string>> = {
  ssh: 'provide the key as a secret',
  privileged: 'use "entitlements: [security.insecure]", and RUN --security=insecure',
  ulimits: 'set the limits in the RUN instructions that need them',
  shm_size: 'mount a tmpfs in the RUN instruction that needs it',
};

/** Returns the default name of a service's image: `shop-web`. */
export function builtImage(stack: string, service: string): string {
  return `${stack}-${service}`.toLowerCase();
}

function pairsOf(value: Value | undefined, lookUp: (name: string) => string | undefined): readonly string[] {
  return entriesOf(value).flatMap(([name, item]) => {
    // A name alone takes its value from the environment.
    const value = textOf(item) ?? lookUp(name);
    return value === undefined ? [] : [`${name}=${value}`];
  });
}

function secretsOf(scope: Scope, build: Value): DesiredBuild['secrets'] {
  return itemsOf(valueAt(build, 'secrets')).flatMap((item) => {
    const source = textOf(valueAt(item, 'source')) ?? '';
    if (nameOf(scope, 'secrets', source, item.place) === undefined) return [];
    const secret = valueAt(scope.content, 'secrets', source);
    if (secret === undefined || isExternal(secret)) {
      scope.findings.error(
        item.place,
        `the secret ${source} is external and cannot be read for a build`,
        'use a secret with file, content or environment',
      );
      return [];
    }
    const value = contentOf(scope, `secrets.${source}`, secret, MAX_SECRET_BYTES);
    return value === undefined ? [] : [{ id: textOf(valueAt(item, 'target')) ?? source, value }];
  });
}

function namedContext(scope: Scope, name: string, value: Value): readonly NamedContext[] {
  const written = textOf(value) ?? '';
  const [, kind = '', rest = ''] = /^(docker-image:\/\/|service:)(.*)$/.exec(written) ?? [];
  if (kind === 'docker-image://') return [{ kind: 'image', name, value: rest }];
  if (kind === 'service:') {
    const other = valueAt(scope.content, 'services', rest);
    if (valueAt(other, 'build') !== undefined) return [{ kind: 'service', name, value: rest }];
    const image = textOf(valueAt(other, 'image'));
    if (image !== undefined) return [{ kind: 'image', name, value: image }];
    const problem = `the context ${quote(name)} needs the image of the service ${quote(rest)}`;
    const help = other === undefined ? 'no such service' : 'the service needs an image or a build';
    scope.findings.error(value.place, problem, help);
    return [];
  }
  if (written.startsWith('/')) return [{ kind: 'folder', name, value: written }];
  scope.findings.error(
    value.place,
    `the context ${quote(name)} has the invalid source ${quote(written)}`,
    'use a directory, docker-image://NAME or service:NAME',
  );
  return [];
}

function warnOfUnsupported(build: Value, path: string, scope: Scope): void {
  for (const [key, help] of Object.entries(UNSUPPORTED_KEYS)) {
    const value = valueAt(build, key);
    if (value !== undefined) scope.findings.warn(value.place, `${path}.${key} has no effect`, help);
  }
  const [, second] = itemsOf(valueAt(build, 'platforms'));
  if (second !== undefined)
    scope.findings.warn(second.place, `${path}.platforms: the image is built only for the first platform`);
}

export function desiredBuild(scope: Scope, key: string, service: Mapping): DesiredBuild | undefined {
  const build = valueAt(service, 'build');
  if (build === undefined) return undefined;
  const path = `services.${key}.build`;
  const { folder, home, lookUp } = scope.project;
  const context = textOf(valueAt(build, 'context')) ?? folder;
  if (!context.startsWith('/')) {
    scope.findings.error(
      build.place,
      `${path}: cannot fetch ${context}: the context must be a directory`,
      'clone or download it first, and specify the directory',
    );
    return undefined;
  }
  warnOfUnsupported(build, path, scope);
  const image = textOf(valueAt(service, 'image'));
  const tags = textListOf(valueAt(build, 'tags'));
  const references = [image ?? builtImage(scope.stack, key), ...tags].flatMap(
    (name) =>
      attempt(build.place, path, scope.findings, () => {
        const { digest: _, ...reference } = parseReference(name);
        return formatReference({ ...reference, digest: null });
      }) ?? [],
  );
  const [dockerfile, dockerfileText] = ['dockerfile', 'dockerfile_inline'].map((name) =>
    textOf(valueAt(build, name)),
  );
  if (dockerfile !== undefined && dockerfileText !== undefined)
    scope.findings.error(build.place, `${path} has both dockerfile and dockerfile_inline`);
  return {
    service: key,
    references,
    isNamed: image !== undefined,
    context,
    place: build.place,
    ...(dockerfile === undefined ? {} : { dockerfile: resolveFrom(context, home, dockerfile) }),
    ...(dockerfileText === undefined ? {} : { dockerfileText }),
    args: pairsOf(valueAt(build, 'args'), lookUp),
    labels: pairsOf(valueAt(build, 'labels'), () => ''),
    addHosts: textListOf(valueAt(build, 'extra_hosts')).map((line) => line.replace(/^([^:=]+)=/, '$1:')),
    entitlements: textListOf(valueAt(build, 'entitlements')),
    target: textOf(valueAt(build, 'target')) ?? '',
    network: textOf(valueAt(build, 'network')) ?? 'default',
    platform: textListOf(valueAt(build, 'platforms'))[0] ?? textOf(valueAt(service, 'platform')) ?? '',
    isUncached: isTrue(valueAt(build, 'no_cache')),
    pulls: isTrue(valueAt(build, 'pull')),
    secrets: secretsOf(scope, build),
    contexts: entriesOf(valueAt(build, 'additional_contexts')).flatMap(([name, value]) =>
      namedContext(scope, name, value),
    ),
  };
}

/** Sorts builds so that each comes after the builds whose images it uses. Reports cycles. */
export function inOrderOfBuilds(builds: readonly DesiredBuild[], scope: Scope): readonly DesiredBuild[] {
  const byService = new Map(builds.map((build) => [build.service, build]));
  const ordered = new Set<DesiredBuild>();
  const visit = (build: DesiredBuild, trail: readonly DesiredBuild[]): void => {
    if (ordered.has(build)) return;
    if (trail.includes(build)) {
      const cycle = [...trail, build].map(({ service }) => service).join(' → ');
      scope.findings.error(build.place, `dependency cycle between builds: ${cycle}`);
      return;
    }
    for (const context of build.contexts) {
      const other = context.kind === 'service' ? byService.get(context.value) : undefined;
      if (other !== undefined) visit(other, [...trail, build]);
    }
    ordered.add(build);
  };
  for (const build of builds) visit(build, []);
  return [...ordered];
}
