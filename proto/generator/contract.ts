// Parses the .proto files into a description of the API (the "contract") and generates TypeScript from it.

import { createHash } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import protobuf from 'protobufjs';

const PACKAGE = 'skep.v1';

/** A field of a message, with its name in camelCase as the codecs use it. */
export interface ContractField {
  readonly name: string;
  readonly number: number;
  /** True when the field can be absent; for a list or a map, when the sender may omit it. */
  readonly isOptional: boolean;
  /** A `map` has string keys. */
  readonly form: 'one' | 'list' | 'map';
  /** A protobuf scalar, or the name of a message or an enumeration. */
  readonly type: string;
  /** The allowed strings when a comment lists them; empty = any. */
  readonly values: readonly string[];
  /** The field's comments, except those that only list the allowed values. */
  readonly comments: readonly string[];
}

interface ContractMessage {
  readonly name: string;
  readonly comment: string;
  readonly fields: readonly ContractField[];
}

interface ContractMethod {
  readonly name: string;
  readonly comment: string;
  readonly request: string;
  readonly response: string;
  readonly kind: 'unary' | 'serverStream' | 'clientStream' | 'bidi';
  /** The fields of the option `(rule)`, with their names in camelCase. */
  readonly rule: Readonly<Record<string, unknown>>;
}

interface ContractService {
  readonly fullName: string;
  readonly name: string;
  readonly comment: string;
  readonly methods: readonly ContractMethod[];
}

export interface Contract {
  readonly messages: readonly ContractMessage[];
  readonly services: readonly ContractService[];
  readonly enumerations: ReadonlyMap<string, readonly string[]>;
  /** The number of each name, by enumeration. */
  readonly enumerationNumbers: ReadonlyMap<string, Readonly<Record<string, number>>>;
}

export async function readContract(folder: string): Promise<Contract> {
  const names = (await readdir(folder)).filter((name) => name.endsWith('.proto')).sort();
  return parseContract(await Promise.all(names.map((name) => readFile(path.join(folder, name), 'utf8'))));
}

/** Throws for an invalid file. */
export function parseContract(texts: readonly string[]): Contract {
  const leading = parseAll(texts, false);
  // Parse twice, because the parser returns either the leading or the trailing comment of a field, never both.
  const trailing = parseAll(texts, true);
  const messages: ContractMessage[] = [];
  const services: ContractService[] = [];
  const enumerationNumbers = new Map<string, Readonly<Record<string, number>>>();
  for (const entry of leading.nestedArray) {
    if (entry instanceof protobuf.Enum) enumerationNumbers.set(entry.name, entry.values);
    if (entry instanceof protobuf.Service) services.push(contractService(entry));
    if (!(entry instanceof protobuf.Type)) continue;
    const withTrailing = trailing.lookupType(entry.name);
    const fields = entry.fieldsArray.map((field) =>
      contractField(field, withTrailing.fields[field.name]?.comment),
    );
    messages.push({ name: entry.name, comment: entry.comment ?? '', fields });
  }
  const enumerations = new Map(
    [...enumerationNumbers].map(([name, numbers]) => [name, Object.keys(numbers)]),
  );
  return { messages, services, enumerations, enumerationNumbers };
}

function parseAll(texts: readonly string[], preferTrailingComment: boolean): protobuf.Namespace {
  const root = new protobuf.Root();
  for (const text of texts) {
    protobuf.parse(text, root, { alternateCommentMode: true, preferTrailingComment });
  }
  return root.lookup(PACKAGE) as protobuf.Namespace;
}

function contractService({ name, comment, methodsArray }: protobuf.Service): ContractService {
  const methods = methodsArray.map((method) => ({
    name: method.name,
    comment: method.comment ?? '',
    request: withoutPackage(method.requestType),
    response: withoutPackage(method.responseType),
    kind: METHOD_KINDS[`${method.requestStream === true}-${method.responseStream === true}`],
    rule: ruleOf(method),
  }));
  return { fullName: `${PACKAGE}.${name}`, name, comment: comment ?? '', methods };
}

function ruleOf({ parsedOptions }: protobuf.Method): ContractMethod['rule'] {
  const options: Readonly<Record<string, object>> = Object.assign({}, ...(parsedOptions ?? []));
  const fields = Object.entries(options['(rule)'] ?? {});
  return Object.fromEntries(fields.map(([name, value]) => [protobuf.util.camelCase(name), value]));
}

/** Keyed by whether the requests are streamed and whether the responses are. */
const METHOD_KINDS = {
  'false-false': 'unary',
  'false-true': 'serverStream',
  'true-false': 'clientStream',
  'true-true': 'bidi',
} as const;

/** Strips the package from a message name. The .proto files qualify a name if a method has the same name. */
function withoutPackage(type: string): string {
  return type.slice(type.lastIndexOf('.') + 1);
}

function contractField(field: protobuf.Field, trailingComment: string | null | undefined): ContractField {
  const comments = [...new Set([field.comment, trailingComment])].filter(
    (comment): comment is string => typeof comment === 'string' && comment !== '',
  );
  const values = field.type === 'string' ? comments.flatMap(valuesIn) : [];
  const mayBeAbsent =
    (field.repeated || field.map) && comments.some((comment) => comment.includes('Absent or empty'));
  return {
    name: field.name,
    number: field.id,
    isOptional: field.options?.proto3_optional === true || mayBeAbsent,
    form: field.map ? 'map' : field.repeated ? 'list' : 'one',
    type: field.type,
    values,
    comments: comments.filter((comment) => valuesIn(comment).length === 0 || comment.includes(';')),
  };
}

const VALUES = /^(?:always ([\w-]+)$|([\w-]+(?:, [\w-]+)+)(?:;|$))/;

/** Extracts the allowed values from a comment such as `tcp, udp; absent = tcp` or `always task`. Prose has none. */
function valuesIn(comment: string): readonly string[] {
  const [, only, list] = VALUES.exec(comment) ?? [];
  return only === undefined ? (list?.split(', ') ?? []) : [only];
}

/** The types of `lib/domain` into which messages are decoded, with their modules. */
type DomainTypes = ReadonlyMap<string, string>;

/** Types of `lib/domain` that a codec converts, so that their messages have a separate type. */
const REWRITTEN = new Set(['AssignmentItem', 'AssignmentMessage', 'Change', 'Transaction']);

const SCALARS: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean', bytes: 'Uint8Array' };

export function exportedTypes(source: string): readonly string[] {
  return [...source.matchAll(/^export (?:interface|type) (\w+)/gm)].map(([, name = '']) => name);
}

/** Generates the `lib/domain` types of the replicated objects, except the types that are written by hand. */
export function writeDomainTypes({ messages }: Contract, handWritten: DomainTypes): string {
  const generated = messages.filter(({ name }) => !handWritten.has(name) && !REWRITTEN.has(name));
  const named = new Set(generated.flatMap(({ fields }) => fields.map(({ type }) => type)));
  return [
    '// Written by proto/generate.sh from proto/objects.proto.',
    ...[...handWritten]
      .filter(([name]) => named.has(name))
      .map(([name, module]) => `import type { ${name} } from '../${module}';`),
    '',
    ...generated.map(interfaceOf),
  ].join('\n');
}

/** Returns the declarations of the generated classes, and interfaces of messages without a domain type. */
export function writeDeclarations(contract: Contract, domain: DomainTypes): string {
  const isDomain = (name: string): boolean => domain.has(name) && !REWRITTEN.has(name);
  const names = [...contract.enumerations.keys(), ...contract.messages.map(({ name }) => name)];
  const enumerations = [...contract.enumerations].filter(([name]) => !isDomain(name));
  const classes = contract.messages.map(({ name }) => `    readonly ${name}: GeneratedMessage<${name}>;`);
  return [
    '// Written by proto/generate.sh from the .proto files.',
    ...names
      .filter(isDomain)
      .map((name) => `import type { ${name} } from '../../lib/domain/${domain.get(name)}';`),
    "import type { GeneratedMessage } from '../codec.ts';",
    '',
    ...enumerations.map(([name, values]) => `export type ${name} = ${unionOf(values)};\n`),
    ...contract.messages.filter(({ name }) => !isDomain(name)).map(interfaceOf),
    'export declare const skep: {',
    '  readonly v1: {',
    ...classes,
    '  };',
    '};',
    '',
  ].join('\n');
}

function interfaceOf({ name, comment, fields }: ContractMessage): string {
  if (fields.length === 0)
    return `${docComment([comment], '')}export type ${name} = Record<string, never>;\n`;
  const members = fields.map((field) => {
    const mark = field.isOptional ? '?' : '';
    return `${docComment(field.comments, '  ')}  readonly ${field.name}${mark}: ${typeOf(field)};\n`;
  });
  return `${docComment([comment], '')}export interface ${name} {\n${members.join('')}}\n`;
}

function typeOf({ form, type, values }: ContractField): string {
  const one = values.length > 0 ? unionOf(values) : (SCALARS[type] ?? (isNumber(type) ? 'number' : type));
  if (form === 'list') return `readonly ${values.length > 1 ? `(${one})` : one}[]`;
  return form === 'map' ? `Readonly<Record<string, ${one}>>` : one;
}

/** Reports whether a protobuf type maps to `number`. The 64-bit types do, because all values fit in a double. */
function isNumber(type: string): boolean {
  return /^(?:double|float|[su]?int(?:32|64)|s?fixed(?:32|64))$/.test(type);
}

function unionOf(values: readonly string[]): string {
  return values.map((value) => `'${value}'`).join(' | ');
}

function docComment(comments: readonly string[], indent: string): string {
  const lines = comments.flatMap((comment) => comment.split('\n')).filter((line) => line !== '');
  if (lines.length === 0) return '';
  if (lines.length === 1) return `${indent}/** ${lines[0]} */\n`;
  return `${indent}/**\n${lines.map((line) => `${indent} * ${line}\n`).join('')}${indent} */\n`;
}

const TYPE_OF_SCALAR: Readonly<Record<string, string>> = { string: 'string', bool: 'boolean' };

/** Returns what is wrong with the rules of the methods: missing or unknown fields, and values that are not allowed. */
export function ruleProblems({ messages, services }: Contract): readonly string[] {
  const fields = messages.find(({ name }) => name === 'MethodRule')?.fields ?? [];
  const problemsOf = (rule: ContractMethod['rule']): readonly string[] => [
    ...fields.flatMap(({ name, type, values, isOptional }) => {
      const value = rule[name];
      if (value === undefined) return isOptional ? [] : [`does not declare its ${name}`];
      const isValid =
        values.length > 0
          ? values.includes(String(value))
          : typeof value === (TYPE_OF_SCALAR[type] ?? 'number');
      return isValid
        ? []
        : [`has the ${name} ${JSON.stringify(value)}; expected ${values.join(', ') || type}`];
    }),
    ...Object.keys(rule)
      .filter((key) => !fields.some(({ name }) => name === key))
      .map((key) => `declares the unknown ${key}`),
    ...(rule.changesState === true && rule.place === 'manager'
      ? ['changes state, which only the leader can do']
      : []),
  ];
  return services.flatMap((service) =>
    service.methods.flatMap(({ name, rule }) =>
      problemsOf(rule).map((problem) => `${service.name}.${name} ${problem}`),
    ),
  );
}

/** Messages with hand-written codecs, by their module in proto/. */
const CUSTOM_CODECS: ReadonlyMap<string, string> = new Map([
  ['AssignmentMessage', 'messages.ts'],
  ['RaftFrame', 'raft-messages.ts'],
  ['RaftSnapshotChunk', 'raft-messages.ts'],
]);

/** Returns a table of methods for each service, for the RPC adapter: `controlMethods` for the service Control. */
export function writeMethodTables({ services }: Contract): string {
  const named = new Set(
    services.flatMap(({ methods }) => methods.flatMap((one) => [one.request, one.response])),
  );
  return [
    '// Written by proto/generate.sh from the .proto files.',
    "import { messageCodec } from '../codec.ts';",
    ...[...CUSTOM_CODECS]
      .filter(([message]) => named.has(message))
      .map(([message, module]) => `import { ${customCodecName(message)} } from '../${module}';`),
    "import { bidi, clientStream, serverStream, unary } from '../method.ts';",
    "import { skep } from './skep.js';",
    '',
    ...services.map(tableOf),
  ].join('\n');
}

/** Generates the method table of a service, wrapped in a pure function call so that bundlers can drop it if unused. */
function tableOf({ fullName, name, comment, methods }: ContractService): string {
  const rows = methods.map((method) => methodOf(fullName, method)).join('');
  const table = `export const ${lowerFirst(name)}Methods = /* @__PURE__ */ (() => ({\n${rows}}))();\n`;
  return `${docComment([comment], '')}${table}`;
}

function methodOf(service: string, { name, comment, request, response, kind, rule }: ContractMethod): string {
  const call = `${kind}('/${service}/${name}', ${codecOf(request)}, ${codecOf(response)}, ${JSON.stringify(rule)})`;
  return `${docComment([comment], '  ')}  ${lowerFirst(name)}: ${call},\n`;
}

/** Generates only the kind and path of each call, for the CLI, because loading the codecs would slow its start. */
export function writeCallTables({ messages, services, enumerationNumbers }: Contract): string {
  const contract = JSON.stringify([messages, services, [...enumerationNumbers]]);
  const tables = services.map(({ fullName, name, methods }) => {
    const rows = methods.map(
      (method) =>
        `  ${lowerFirst(method.name)}: { kind: '${method.kind}', path: '/${fullName}/${method.name}' },\n`,
    );
    return `export const ${lowerFirst(name)}Calls = {\n${rows.join('')}} as const;\n`;
  });
  return [
    '// Written by proto/generate.sh from the .proto files.',
    `export const CONTRACT = '${createHash('sha256').update(contract).digest('hex').slice(0, 16)}';`,
    '',
    ...tables,
  ].join('\n');
}

function codecOf(message: string): string {
  return CUSTOM_CODECS.has(message) ? customCodecName(message) : `messageCodec(skep.v1.${message})`;
}

function customCodecName(message: string): string {
  return `${lowerFirst(message)}Codec`;
}

function lowerFirst(name: string): string {
  return name.charAt(0).toLowerCase() + name.slice(1);
}
