import path from 'node:path';
import { createFileSystemLayer } from 'typescript/fs';
// This API of the compiler is unstable, but the version is pinned, and only this test uses it.
import {
  API,
  type Checker,
  SymbolFlags,
  type Symbol as SymbolOfType,
  type Type,
  TypeFlags,
} from 'typescript/sync';

/** A TypeScript type of plain data, in the form that messages can contain. */
export type Shape =
  | { readonly kind: 'number' | 'boolean' | 'bytes' }
  /** Without values, any string is allowed. */
  | { readonly kind: 'string'; readonly values: readonly string[] }
  | { readonly kind: 'list' | 'map'; readonly item: Shape }
  | { readonly kind: 'object'; readonly fields: ReadonlyMap<string, ShapeField> }
  | { readonly kind: 'other'; readonly text: string };

export interface ShapeField {
  readonly isOptional: boolean;
  readonly shape: Shape;
}

/** Reads the shapes of types. `close` ends the compiler. */
export interface ShapeReader {
  /** Returns the shape of the messages of each generated class. */
  messages(): ReadonlyMap<string, Shape>;
  /** Returns the shape of an exported type. `file` is relative to the root. */
  declared(file: string, name: string): Shape;
  close(): void;
}

const CLASSES = 'proto/generated/skep.d.ts';

/** Opens the types of the repository with the TypeScript compiler. */
export function openShapes(root: string): ShapeReader {
  const config = path.join(root, 'tsconfig.shapes.json');
  const text = JSON.stringify({ extends: './tsconfig.json', files: [CLASSES], include: [] });
  const api = new API({ cwd: root });
  // This virtual project only contains one file and its imports, because the whole repository takes many seconds.
  const fileSystem = createFileSystemLayer([[config, text]]);
  const project = api.createSnapshot({ openProjects: [config], fileSystem }).getConfiguredProject(config);
  if (project === undefined) throw new Error('the compiler did not open the project');
  const { checker, program } = project;

  const exported = (file: string, name: string): SymbolOfType => {
    const source = program.getSourceFile(path.join(root, file));
    const module = source === undefined ? undefined : checker.getSymbolAtLocation(source);
    const symbol = module && checker.getExportsOfModule(module).find((one) => one.name === name);
    if (symbol === undefined) throw new Error(`${file} exports no ${name}`);
    return symbol;
  };
  return {
    messages: () => {
      const classes = propertyType(checker, checker.getTypeOfSymbol(exported(CLASSES, 'skep')), 'v1');
      const found = new Map<string, Shape>();
      for (const symbol of checker.getPropertiesOfType(classes)) {
        const type = checker.getTypeOfSymbol(symbol);
        const message = type?.isTypeReference() ? checker.getTypeArguments(type)[0] : undefined;
        if (message !== undefined) found.set(symbol.name, shapeOf(checker, message));
      }
      return found;
    },
    declared: (file, name) => shapeOf(checker, checker.getDeclaredTypeOfSymbol(exported(file, name))),
    close: () => api.close(),
  };
}

function propertyType(checker: Checker, type: Type | undefined, name: string): Type {
  const symbol = type && checker.getPropertyOfType(type, name);
  const found = symbol && checker.getTypeOfSymbol(symbol);
  if (found === undefined) throw new Error(`there is no type of ${name}`);
  return found;
}

/** A cache, because many messages contain the same types, and each request to the compiler takes a while. */
const known = new WeakMap<Type, Shape>();

function shapeOf(checker: Checker, type: Type): Shape {
  const shape = known.get(type) ?? readShape(checker, type);
  known.set(type, shape);
  return shape;
}

function readShape(checker: Checker, type: Type): Shape {
  if (type.flags & TypeFlags.NumberLike) return { kind: 'number' };
  if (type.flags & TypeFlags.BooleanLike) return { kind: 'boolean' };
  if (type.isUnionType()) return unionShape(checker, type.getTypes());
  if (type.isStringLiteralType()) return { kind: 'string', values: [type.value] };
  if (type.flags & TypeFlags.String) return { kind: 'string', values: [] };
  const text = checker.typeToString(type);
  if (text.startsWith('Uint8Array')) return { kind: 'bytes' };
  if (checker.isArrayLikeType(type) && type.isTypeReference()) {
    const [item] = checker.getTypeArguments(type);
    if (item !== undefined) return { kind: 'list', item: shapeOf(checker, item) };
  }
  const [index] = checker.getIndexInfosOfType(type);
  if (index !== undefined) return { kind: 'map', item: shapeOf(checker, index.valueType) };
  if (!(type.flags & TypeFlags.Object)) return { kind: 'other', text };
  const fields = new Map<string, ShapeField>();
  for (const symbol of checker.getPropertiesOfType(type)) {
    const member = checker.getTypeOfSymbol(symbol);
    if (member === undefined) throw new Error(`${symbol.name} of ${text} has no type`);
    const isOptional = (symbol.flags & SymbolFlags.Optional) !== 0;
    fields.set(symbol.name, { isOptional, shape: shapeOf(checker, member) });
  }
  return { kind: 'object', fields };
}

function unionShape(checker: Checker, members: readonly Type[]): Shape {
  return members
    .filter(({ flags }) => !(flags & TypeFlags.Undefined))
    .map((member) => shapeOf(checker, member))
    .reduce(either);
}

/** Combines the variants of an object. Fields that only some of them have become optional. */
function either(left: Shape, right: Shape): Shape {
  if (left.kind === 'string' && right.kind === 'string') {
    const isAny = left.values.length === 0 || right.values.length === 0;
    return { kind: 'string', values: isAny ? [] : [...new Set([...left.values, ...right.values])] };
  }
  if (left.kind === 'object' && right.kind === 'object') {
    const fields = new Map<string, ShapeField>();
    for (const name of new Set([...left.fields.keys(), ...right.fields.keys()])) {
      const [one, other] = [left.fields.get(name), right.fields.get(name)];
      const only = one ?? other;
      if (only === undefined) continue;
      fields.set(
        name,
        one === undefined || other === undefined
          ? { isOptional: true, shape: only.shape }
          : { isOptional: one.isOptional || other.isOptional, shape: either(one.shape, other.shape) },
      );
    }
    return { kind: 'object', fields };
  }
  return left.kind === right.kind ? left : { kind: 'other', text: `${left.kind} or ${right.kind}` };
}
