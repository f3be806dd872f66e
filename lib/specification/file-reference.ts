import type { ContainerSpec } from '../domain/container-spec.ts';
import type { FileKind, FileReference, FileReferences } from '../domain/objects.ts';
import { UsageError } from '../errors.ts';
import { pathInContainer } from '../services/file-versions.ts';
import { isSameName } from '../text/same-name.ts';
import { inside, type ListField, lensesOf, listField, parseFields, withoutEmpty } from './field.ts';

const READABLE_BY_ALL = 0o444;
const SIGNAL = 'signal=';

function invalidReference(kind: FileKind, text: string, reason: string): UsageError {
  return new UsageError(
    `invalid ${kind} "${text}": ${reason}`,
    'for example site or source=site,target=/etc/site,uid=1000,gid=1000,mode=0400,on-change=signal=HUP',
  );
}

/** Parses the reaction to new content: `restart`, `none` or `signal=HUP`; undefined when it is invalid. */
export function parseOnChange(text: string): Pick<FileReference, 'onChange' | 'signal'> | undefined {
  if (text === '' || text === 'restart') return {};
  if (text === 'none') return { onChange: 'none' };
  const signal = text.startsWith(SIGNAL) ? text.slice(SIGNAL.length) : '';
  return signal === '' ? undefined : { onChange: 'signal', signal };
}

/**
 * Parses `NAME`, or `source=NAME,target=FILE,uid=0,gid=0,mode=0444` with Docker's defaults, plus `version=2` or
 * `on-change=restart`. Throws UsageError.
 */
export function parseFileReference(kind: FileKind, text: string): FileReference {
  if (!/[=,]/.test(text)) {
    if (text === '') throw invalidReference(kind, text, 'the name is missing');
    return { name: text, target: text, uid: '0', gid: '0', mode: READABLE_BY_ALL };
  }
  const settings = { source: '', target: '', uid: '0', gid: '0', mode: '', version: '', 'on-change': '' };
  for (const { name, value } of parseFields(kind, text)) {
    const field = name === 'src' ? 'source' : name;
    if (!Object.hasOwn(settings, field)) throw invalidReference(kind, text, `unknown field "${name}"`);
    if (value === undefined || value === '')
      throw invalidReference(kind, text, `the field "${name}" needs a value`);
    settings[field as keyof typeof settings] = value;
  }
  const { source, target, uid, gid, mode, version } = settings;
  if (source === '') throw invalidReference(kind, text, 'the field "source" is missing');
  if (mode !== '' && !/^(?:0o?)?[0-7]{1,4}$/.test(mode)) {
    throw invalidReference(kind, text, `the mode must be octal, such as 0400, not "${mode}"`);
  }
  if (version !== '' && !/^[1-9]\d{0,8}$/.test(version)) {
    throw invalidReference(kind, text, `the version must be a positive integer, not "${version}"`);
  }
  const onChangeSettings = parseOnChange(settings['on-change']);
  if (onChangeSettings === undefined) {
    throw invalidReference(
      kind,
      text,
      `on-change must be restart, none or signal=NAME, not "${settings['on-change']}"`,
    );
  }
  return {
    name: source,
    target: target === '' ? source : target,
    uid,
    gid,
    mode: mode === '' ? READABLE_BY_ALL : Number.parseInt(mode.replace('o', ''), 8),
    ...(version === '' ? {} : { version: Number(version), fixed: true }),
    ...onChangeSettings,
  };
}

export function formatFileReference(reference: FileReference): string {
  const { name, target, uid, gid, mode, version, fixed, onChange, signal } = reference;
  const words = [
    ...(target === name ? [] : [`target=${target}`]),
    ...(uid === '0' ? [] : [`uid=${uid}`]),
    ...(gid === '0' ? [] : [`gid=${gid}`]),
    ...(mode === READABLE_BY_ALL ? [] : [`mode=0${mode.toString(8)}`]),
    ...(fixed === true && version !== undefined ? [`version=${version}`] : []),
    ...(onChange === undefined ? [] : [`on-change=${onChange === 'signal' ? SIGNAL + signal : onChange}`]),
  ];
  return words.length === 0 ? name : [`source=${name}`, ...words].join(',');
}

/** Returns the field for secrets or configs. A new reference replaces an existing reference with the same target. */
export function fileReferencesField(kind: FileKind): ListField<ContainerSpec, FileReference> {
  const lens = lensesOf<ContainerSpec>()(`${kind}s`);
  const isEmpty = ({ items }: FileReferences) => items.length === 0;
  const items = inside(withoutEmpty(lens, isEmpty), lensesOf<FileReferences>()('items'), { items: [] });
  return listField(items, (text): readonly FileReference[] => [parseFileReference(kind, text)], {
    keyOf: (reference) => pathInContainer(kind, reference),
    named: (name) => (reference) => reference.id === name || isSameName(reference.name, name),
    newLast: true,
  });
}
