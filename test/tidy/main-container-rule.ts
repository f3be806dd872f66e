import path from 'node:path';
// This API of the compiler is unstable, but the version is pinned.
import { type Node, SyntaxKind } from 'typescript/ast';
import { isBindingElement, isElementAccessExpression, isPropertyAccessExpression } from 'typescript/ast/is';
import { createFileSystemLayer } from 'typescript/fs';
import { API, type Checker, type Type } from 'typescript/sync';
import type { SourceFile } from './repository.ts';
import { isUnder, PRODUCT_FOLDERS, type Problem, problem, typescriptOf } from './rule.ts';

/** The accessors themselves, and the files that describe each field of a service. */
const EXEMPT = [
  'lib/services/sidecars.ts',
  'lib/specification/',
  'lib/validation/',
  'lib/settings/',
  'stack/',
  'cli/commands/service/core/service-flags.ts',
  'cli/format/service-pretty.ts',
];

const FIELD = 'container';
const TASK_SPEC = { file: 'lib/domain/objects.ts', name: 'TaskSpec' };

/** Returns the object whose field `container` a node reads, with a dot, with brackets or by destructuring. */
function objectReadBy(node: Node): Node | undefined {
  if (isPropertyAccessExpression(node)) return node.name.text === FIELD ? node.expression : undefined;
  if (isElementAccessExpression(node)) return hasText(node.argumentExpression) ? node.expression : undefined;
  const isField =
    isBindingElement(node) && node.dotDotDotToken === undefined && hasText(node.propertyName ?? node.name);
  return isField && node.parent.kind === SyntaxKind.ObjectBindingPattern ? node.parent : undefined;
}

function hasText(node: Node | undefined): boolean {
  return node !== undefined && 'text' in node && node.text === FIELD;
}

/** Returns where the field `container` of each alternative of a type is declared. `Pick` and spreads keep the place. */
function declarationsOf(checker: Checker, type: Type | undefined): readonly string[] {
  const present = type && checker.getNonNullableType(type);
  const field = present && checker.getPropertyOfType(present, FIELD);
  return field?.declarations.map((handle) => `${handle.path}:${handle.index}`) ?? [];
}

/**
 * Finds reads of `TaskSpec.container`, which would overlook the sidecars. Only the types tell them from those of a
 * standalone container, so this rule asks the compiler. `files` may differ from those on the disk.
 */
export function mainContainerProblems(root: string, files: readonly SourceFile[]): readonly Problem[] {
  const checked = typescriptOf(files).filter(
    (file) => isUnder(file.path, PRODUCT_FOLDERS) && !isUnder(file.path, EXEMPT) && file.text.includes(FIELD),
  );
  const config = path.join(root, 'tsconfig.containers.json');
  const compilerOptions = { jsx: 'preserve', noEmit: true };
  const names = [TASK_SPEC.file, ...checked.map((file) => file.path)];
  const texts = new Map(checked.map((file) => [path.join(root, file.path), file.text]));
  texts.set(
    config,
    JSON.stringify({ extends: './tsconfig.json', compilerOptions, files: names, include: [] }),
  );
  const api = new API({ cwd: root });
  try {
    const fileSystem = createFileSystemLayer([...texts]);
    const project = api.createSnapshot({ openProjects: [config], fileSystem }).getConfiguredProject(config);
    if (project === undefined) throw new Error('the compiler did not open the project');
    const { checker, program } = project;
    const parsed = (name: string) => {
      const source = program.getSourceFile(path.join(root, name));
      if (source === undefined) throw new Error(`the compiler did not read ${name}`);
      return source;
    };
    const module = checker.getSymbolAtLocation(parsed(TASK_SPEC.file));
    const taskSpec = module && checker.getExportsOfModule(module).find(({ name }) => name === TASK_SPEC.name);
    const [main] = declarationsOf(checker, taskSpec && checker.getDeclaredTypeOfSymbol(taskSpec));
    if (main === undefined) throw new Error(`${TASK_SPEC.file} has no ${TASK_SPEC.name}.${FIELD}`);
    return checked.flatMap((file) => {
      const problems: Problem[] = [];
      const visit = (node: Node): undefined => {
        const object = objectReadBy(node);
        if (
          object !== undefined &&
          declarationsOf(checker, checker.getTypeAtLocation(object)).includes(main)
        ) {
          const line = file.text.slice(0, node.end).split('\n').length;
          problems.push(
            problem(file, line, 'a task has several containers: use containersOf, or mainContainerOf'),
          );
        }
        node.forEachChild(visit);
      };
      visit(parsed(file.path));
      return problems;
    });
  } finally {
    api.close();
  }
}
