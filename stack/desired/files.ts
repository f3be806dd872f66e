import { MAX_CONFIG_BYTES, MAX_SECRET_BYTES } from '../../lib/services/file-versions.ts';
import { parseOnChange } from '../../lib/specification/file-reference.ts';
import { STACK_LABEL } from '../../lib/text/labels.ts';
import { quote } from '../../lib/text/requirements.ts';
import { type Entry, itemsOf, textMapOf, textOf, type Value, valueAt } from '../text/tree.ts';
import type { DesiredFile, FileReference } from './objects.ts';
import { clusterName, isExternal, nameOf, type Scope } from './scope.ts';

const READABLE_BY_ALL = 0o444;
const ON_CHANGE = 'x-on-change';
const SOURCES = ['file', 'environment', 'content'];

/** Returns the secrets or configs of a service, with Docker's defaults. */
export function fileReferences(
  scope: Scope,
  section: 'secrets' | 'configs',
  service: Value,
): readonly FileReference[] {
  return itemsOf(valueAt(service, section)).flatMap((item) => {
    const source = textOf(valueAt(item, 'source')) ?? '';
    const name = nameOf(scope, section, source, item.place);
    if (name === undefined) return [];
    const [target = source, uid = '0', gid = '0'] = ['target', 'uid', 'gid'].map((key) =>
      textOf(valueAt(item, key)),
    );
    const mode = Number(textOf(valueAt(item, 'mode')) ?? READABLE_BY_ALL);
    return [{ name, target, uid, gid, mode, ...onChangeOf(scope, section, item), place: item.place }];
  });
}

/** Reads `x-on-change`, Skep's extension for what tasks do when the content of a secret or config changes. */
function onChangeOf(scope: Scope, section: string, item: Value): ReturnType<typeof parseOnChange> {
  const value = valueAt(item, ON_CHANGE);
  const read = parseOnChange(textOf(value) ?? '');
  if (value !== undefined && read === undefined) {
    scope.findings.error(
      value.place,
      `${section}: invalid ${ON_CHANGE} ${quote(textOf(value) ?? '')}`,
      'use restart, none or signal=HUP',
    );
  }
  return read;
}

/** Returns the content of a secret or config. Reports an error and returns undefined when it has no content. */
export function contentOf(scope: Scope, path: string, file: Value, maxBytes: number): Uint8Array | undefined {
  const sources = SOURCES.flatMap((key) => {
    const value = valueAt(file, key);
    return value === undefined ? [] : [{ key, value }];
  });
  const [first, second] = sources;
  if (second !== undefined)
    scope.findings.error(second.value.place, `${path} has both ${first?.key} and ${second.key}`);
  if (first === undefined) {
    scope.findings.error(
      file.place,
      `${path} needs content`,
      'add file, content or environment, or external: true',
    );
    return undefined;
  }
  const text = textOf(first.value) ?? '';
  if (first.key === 'file') return scope.project.sources.bytes(text, first.value.place, { maxBytes });
  const content = first.key === 'content' ? text : scope.project.lookUp(text);
  if (content === undefined) {
    scope.findings.error(
      first.value.place,
      `${path}: the variable ${text} is not set`,
      'set it in the environment or in .env',
    );
    return undefined;
  }
  const bytes = new TextEncoder().encode(content);
  if (bytes.length > maxBytes)
    scope.findings.error(first.value.place, `${path} is larger than ${maxBytes} bytes`);
  return bytes;
}

function desiredFile(
  scope: Scope,
  section: 'secrets' | 'configs',
  [key, { value, keyPlace }]: readonly [string, Entry],
): DesiredFile {
  const path = `${section}.${key}`;
  const name = clusterName(scope.stack, key, value);
  const driver = valueAt(value, 'driver');
  if (driver !== undefined) {
    scope.findings.error(
      driver.place,
      `${path}: secret drivers are not supported`,
      'provide the content with file, content or environment',
    );
  }
  if (isExternal(value)) {
    const unused = SOURCES.find((source) => valueAt(value, source) !== undefined);
    const place = unused === undefined ? undefined : valueAt(value, unused)?.place;
    if (place !== undefined) scope.findings.warn(place, `${path} is external: its ${unused} has no effect`);
    return { name, labels: {}, content: undefined, place: keyPlace };
  }
  const maxBytes = section === 'secrets' ? MAX_SECRET_BYTES : MAX_CONFIG_BYTES;
  const template = valueAt(value, 'template_driver');
  if (template !== undefined && textOf(template) !== 'golang') {
    scope.findings.error(
      template.place,
      `${path}: unknown template driver ${quote(textOf(template) ?? '')}`,
      'use golang',
    );
  }
  return {
    name,
    labels: { ...textMapOf(valueAt(value, 'labels')), [STACK_LABEL]: scope.stack },
    content: driver === undefined ? contentOf(scope, path, value, maxBytes) : undefined,
    ...(template === undefined ? {} : { templateDriver: 'golang' }),
    place: keyPlace,
  };
}

export function desiredFiles(scope: Scope, section: 'secrets' | 'configs'): readonly DesiredFile[] {
  const files = valueAt(scope.content, section);
  return files?.kind === 'mapping'
    ? [...files.entries].map((entry) => desiredFile(scope, section, entry))
    : [];
}
