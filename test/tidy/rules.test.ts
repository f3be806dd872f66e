import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { errorPageProblems, machinePathRule, titleRule } from './document-rule.ts';
import { cycleRule, importRule } from './import-rule.ts';
import { keeperHeaderRule, keeperNumbersRule } from './keeper-rule.ts';
import { brokenLinks, namedPageRule, strayPages } from './link-rule.ts';
import { libOrderRule } from './order-rule.ts';
import { purityRule, synchronousCallRule } from './purity-rule.ts';
import { sourceFile } from './repository.ts';
import type { Rule } from './rule.ts';
import { closureSizeRule, fileSizeRule, longFunctions } from './size-rule.ts';
import { badNames, bannedRule } from './wording-rule.ts';

/** Applies a rule to one file, and returns the positions of all problems. */
function check(rule: Rule, path: string, text: string): string[] {
  return rule([sourceFile(path, text)]).map((problem) => problem.split(': ')[0] ?? '');
}

function countProblems(path: string, specifier: string): number {
  return importRule([sourceFile(path, `import { a } from '${specifier}';`)]).length;
}

// These words are assembled here, because the rules also apply to this file.
const MARK = ['TO', 'DO'].join('');
const IGNORE = ['@ts', 'ignore'].join('-');

describe('the order of lib/', () => {
  it('allows only imports from earlier folders', () => {
    const count = (from: string, to: string) =>
      check(libOrderRule, `lib/${from}/a.ts`, `import { b } from '../${to}/b.ts';`).length;
    assert.deepEqual([count('validation', 'services'), count('ingress', 'text')], [0, 0]);
    assert.deepEqual([count('services', 'validation'), count('text', 'ingress')], [1, 1]);
  });
});

describe('import rules', () => {
  it('allow the imports of the architecture', () => {
    assert.equal(countProblems('lib/a.ts', './b.ts'), 0);
    assert.equal(countProblems('manager/scheduler/a.ts', '../store/store.ts'), 0);
    assert.equal(countProblems('manager/raft/a.ts', '../store/store.ts'), 0);
    assert.equal(countProblems('manager/run.ts', './scheduler/a.ts'), 0);
    assert.equal(countProblems('daemon/a.ts', '../agent/b.ts'), 0);
    assert.equal(countProblems('test/a.ts', '../daemon/b.ts'), 0);
    assert.equal(countProblems('agent/a.ts', 'node:fs'), 0);
    for (const folder of ['agent/x', 'manager/store', 'registry', 'runtime', 'daemon', 'cli']) {
      assert.equal(
        countProblems(`${folder}/a.ts`, `${folder.includes('/') ? '../' : ''}../platform/b.ts`),
        0,
        folder,
      );
    }
    assert.equal(countProblems('platform/a.ts', '../lib/b.ts'), 0);
  });

  it('find all other imports, also of types and dynamic ones', () => {
    assert.equal(countProblems('lib/a.ts', '../proto/b.ts'), 1);
    assert.equal(countProblems('agent/x/a.ts', '../../manager/b.ts'), 1);
    assert.equal(countProblems('manager/store/a.ts', '../raft/b.ts'), 1);
    assert.equal(countProblems('manager/scheduler/a.ts', '../allocator/b.ts'), 1);
    assert.equal(countProblems('manager/api/a.ts', '../run.ts'), 1);
    assert.equal(countProblems('manager/orchestrator/a.ts', '../rules/rule.ts'), 0);
    assert.equal(countProblems('manager/store/a.ts', '../rules/rule.ts'), 1);
    assert.equal(countProblems('manager/rules/a.ts', '../orchestrator/pass.ts'), 1);
    assert.equal(countProblems('cli/a.ts', '../daemon/b.ts'), 1);
    assert.equal(countProblems('daemon/cluster/a.ts', '../engine/b.ts'), 0);
    assert.equal(countProblems('daemon/engine/a.ts', '../cluster/b.ts'), 1);
    assert.equal(countProblems('daemon/entrances/a.ts', '../skepd.ts'), 1);
    assert.equal(countProblems('daemon/unlisted/a.ts', '../options/b.ts'), 1);
    assert.equal(countProblems('dashboard/server/a.ts', '../../daemon/options/b.ts'), 1);
    assert.equal(countProblems('lib/a.ts', '../platform/b.ts'), 1);
    assert.equal(countProblems('proto/a.ts', '../platform/b.ts'), 1);
    assert.equal(countProblems('platform/a.ts', '../proto/b.ts'), 1);
    assert.equal(countProblems('lib/a.ts', '../../elsewhere/b.ts'), 1);
    assert.deepEqual(check(importRule, 'lib/a.ts', "\nimport type { B } from '../agent/b.ts';"), [
      'lib/a.ts:2',
    ]);
    assert.deepEqual(check(importRule, 'lib/a.ts', "await import('../agent/b.ts');"), ['lib/a.ts:1']);
    assert.deepEqual(check(importRule, 'test/a.ts', "import { b } from '../cli/main.ts';"), ['test/a.ts:1']);
  });

  it('find a cycle and list its files', () => {
    const cycle = [
      sourceFile('lib/a.ts', "import './b.ts';"),
      sourceFile('lib/b.ts', "export type { C } from './c.ts';"),
      sourceFile('lib/c.ts', "import { a } from './a.ts';"),
      sourceFile('lib/d.ts', "import './a.ts';"),
    ];
    assert.deepEqual(cycleRule(cycle), [
      'lib/a.ts:1: imports itself: lib/a.ts → lib/b.ts → lib/c.ts → lib/a.ts',
    ]);
    assert.deepEqual(cycleRule(cycle.slice(1)), []);
  });
});

describe('rules for pure files', () => {
  it('find clocks, random numbers, waiting, and access to the system', () => {
    const bad = [
      "import fs from 'node:fs';",
      "import { pause } from '../platform/pause.ts';",
      'await x;',
      'const a = Date.now();',
      'const b = Math.random();',
      'setTimeout(f, 1);',
      'process.exit();',
    ];
    assert.deepEqual(
      check(purityRule, 'lib/a.ts', bad.join('\n')),
      bad.map((_, place) => `lib/a.ts:${place + 1}`),
    );
  });

  it('ignore names, comments, strings, and files that are not pure', () => {
    const good =
      'const a = task.process; // await Date\nconst b = { process: 1, note: "await" };\nMath.max(1);\nDate.parse(text);\nnew Date(5);';
    assert.deepEqual(check(purityRule, 'lib/a.ts', good), []);
    assert.deepEqual(check(purityRule, 'agent/a.ts', 'await Date.now();'), []);
  });

  it('find synchronous calls in code of a daemon', () => {
    const text = "import { readFileSync } from 'node:fs';\nhkdfSync();\nspawnSync('a');";
    assert.deepEqual(check(synchronousCallRule, 'agent/a.ts', text), ['agent/a.ts:1', 'agent/a.ts:3']);
    assert.deepEqual(check(synchronousCallRule, 'cli/a.ts', text), []);
  });
});

describe('size rules', () => {
  it('count the lines of a file', () => {
    assert.deepEqual(check(fileSizeRule, 'lib/a.ts', 'x\n'.repeat(499)), []);
    assert.deepEqual(check(fileSizeRule, 'agent/a.c', 'x\n'.repeat(500)), ['agent/a.c:500']);
  });

  it('count the lines of a function, in TypeScript and in C', () => {
    const body = 'x;\n'.repeat(8);
    const typescript = sourceFile('lib/a.ts', `function a() {\n${body}}\n`);
    assert.equal(longFunctions([typescript], 11).length, 0);
    assert.equal(longFunctions([typescript], 10).length, 1);
    const c = sourceFile('agent/a.c', `static int a(int b)\n{\n${body}}\n`);
    assert.equal(longFunctions([c], 12).length, 0);
    assert.deepEqual(longFunctions([c], 11), ['agent/a.c:1: a has 11 lines']);
  });

  it('also count the lines of nested functions', () => {
    const inner = `const b = () => {\n${'x;\n'.repeat(72)}};\n`;
    const closure = (rest: string): string => `function a() {\n${inner}${inner}${rest}}\n`;
    assert.deepEqual(check(closureSizeRule, 'lib/a.ts', closure('')), ['lib/a.ts:1']);
    assert.deepEqual(check(closureSizeRule, 'lib/a.ts', `function a() {\n${inner}}\n${inner}`), []);
  });
});

describe('rules for constructs and names', () => {
  it('find banned constructs', () => {
    const bad = [
      "export * from './b.ts';",
      'let a: any;',
      'let b = c as any;',
      'let d: any[] = [];',
      'it.only("x", () => {});',
      'fc.assert(property);',
      'export default 1;',
      'enum E { F }',
      'namespace G { }',
      `// ${IGNORE}`,
      `/* ${MARK}: later */`,
    ];
    assert.deepEqual(
      check(bannedRule, 'lib/a.ts', bad.join('\n')),
      bad.map((_, place) => `lib/a.ts:${place + 1}`),
    );
    assert.deepEqual(check(bannedRule, 'agent/a.c', `// ${MARK}`), ['agent/a.c:1']);
  });

  it('ignore the same words with another meaning', () => {
    const good = `const any = "export * ${MARK}"; f(any); { any } // any enumeration\nconst enumerate = a.any;`;
    assert.deepEqual(check(bannedRule, 'lib/a.ts', good), []);
  });

  it('find names without a meaning', () => {
    const bad = [
      'lib/utils.ts',
      'lib/helpers/a.ts',
      'lib/string-util.ts',
      'lib/misc.c',
      'common/x.md',
      'manager2/a',
    ];
    assert.equal(badNames(bad).length, bad.length);
    assert.deepEqual(badNames(['lib/uncommon.ts', 'lib/commonality.ts', 'agent/utility-meter.ts']), []);
  });
});

describe('rules for pages', () => {
  it('require one title', () => {
    assert.deepEqual(check(titleRule, 'a.md', '# One\n\n```sh\n# a comment\n```\n## Two\n'), []);
    assert.deepEqual(check(titleRule, 'a.md', '# One\n# Two\n'), ['a.md:2']);
    assert.deepEqual(check(titleRule, 'a.md', 'text\n'), ['a.md:1']);
  });

  it('require one section for each error code', () => {
    const page = (text: string) => sourceFile('docs/reference/errors.md', text);
    assert.deepEqual(errorPageProblems(['A', 'B'], page('# T\n## A\ntext\n## B\ntext\n')), []);
    assert.equal(errorPageProblems(['A', 'B'], page('# T\n## A\ntext\n')).length, 1);
    assert.equal(errorPageProblems(['A'], page('# T\n## A\ntext\n## C\ntext\n')).length, 1);
    assert.equal(errorPageProblems(['A'], page('# T\n## A\n\n')).length, 1);
    assert.equal(errorPageProblems(['A'], page('# T\n## A\nx\n## A\nx\n')).length, 1);
  });

  it('find paths that only exist on one machine', () => {
    const folder = ['', 'work', 'main'].join('/');
    assert.deepEqual(check(machinePathRule, 'a.md', `see\n${folder}`), ['a.md:2']);
    assert.deepEqual(check(machinePathRule, 'a.md', '/net/work/a and data-root/b'), []);
  });

  it('find broken links, and pages without a link to them', () => {
    const page = sourceFile('docs/a.md', '# A\n## The `b` of it\n## Twice\n## Twice\n');
    const broken = (text: string) => {
      const entry = sourceFile('docs/README.md', `# R\n${text}`);
      return brokenLinks([page, entry], ['docs/a.md', 'docs/README.md', 'docs/more/x.txt', 'LICENSE']);
    };
    const good = [
      'a.md',
      'a.md#the-b-of-it',
      'a.md#twice-1',
      '#r',
      '../LICENSE',
      'more/',
      'https://b.example/c',
    ];
    assert.deepEqual(broken(good.map((target) => `[x](${target})`).join(' ')), []);
    assert.deepEqual(broken('`[x](y)`\n```\n[x](y)\n```\n'), []);
    for (const target of ['b.md', 'a.md#b', '#s', '../docs/c']) {
      assert.match(broken(`[x](${target})`).join(), /^docs\/README.md:2: links to /, target);
    }
    const entry = (text: string) => sourceFile('docs/README.md', `# R\n${text}`);
    assert.deepEqual(strayPages([page, entry('[a](a.md#twice)')], 'docs'), []);
    assert.equal(strayPages([page, entry('')], 'docs').length, 1);
    assert.equal(strayPages([sourceFile('docs/run/b.md', '# B'), entry('[r](run/)')], 'docs').length, 1);
  });

  it('find messages that name a missing page or heading', () => {
    const page = sourceFile('docs/run/a.md', '# A\n## Ports\n');
    const named = (text: string) => namedPageRule([page, sourceFile('cli/a.ts', `'see ${text}.'`)]);
    assert.deepEqual(named('docs/run/a.md and docs/run/a.md#ports'), []);
    for (const missing of ['docs/a.md', 'docs/run/a.md#port', '/usr/share/doc/skep/docs/a.md']) {
      assert.match(named(missing).join(), /^cli\/a.ts:1: names docs\//, missing);
    }
  });
});

describe('rules for the keeper', () => {
  const numbers = (header: string, table: string): readonly string[] =>
    keeperNumbersRule([
      sourceFile('agent/containers/keeper/protocol/a.h', header),
      sourceFile('agent/containers/executor/protocol.ts', table),
    ]);

  it('find numbers that differ between the keeper and the agent', () => {
    const header = '#define SIZE (1ull << 32)\nenum a {\n  DO_READ_ONLY = 31,\n};\n';
    const table = (size: string, name: string, value: number) =>
      `export const SIZE = ${size};\nexport const STEP_KINDS = {\n  ${name}: ${value},\n} as const;\n`;
    assert.deepEqual(numbers(header, table('1n << 32n', 'readOnly', 31)), []);
    assert.deepEqual(numbers(header, table('1n << 33n', 'readOnly', 32)), [
      'agent/containers/executor/protocol.ts:1: SIZE is 8589934592 here, and 4294967296 in agent/containers/keeper/protocol/a.h',
      'agent/containers/executor/protocol.ts:3: DO_READ_ONLY is 32 here, and 31 in agent/containers/keeper/protocol/a.h',
    ]);
    assert.deepEqual(numbers(header, table('0x1_0000_0000n', 'readWrite', 31)), [
      'agent/containers/executor/protocol.ts:3: the keeper does not know DO_READ_WRITE',
      'agent/containers/keeper/protocol/a.h:3: the agent does not know DO_READ_ONLY',
    ]);
  });

  it('find functions that are declared in the header of another source', () => {
    const source = sourceFile('agent/containers/keeper/server/a.c', 'int first(void) { return 1; }\n');
    const header = 'struct a;\nint first(void);\n/* b.c */\nconst char *second(struct a *a,\n  int b);\n';
    assert.deepEqual(keeperHeaderRule([source, sourceFile('agent/containers/keeper/server/a.h', header)]), [
      'agent/containers/keeper/server/a.h:4: second is not in agent/containers/keeper/server/a.c',
    ]);
  });

  it('find child processes that include headers of the server', () => {
    const text = '#include "child/b.h"\n#include "protocol/b.h"\n#include "server/b.h"\n';
    assert.deepEqual(check(keeperHeaderRule, 'agent/containers/keeper/child/a.c', text), [
      'agent/containers/keeper/child/a.c:3',
    ]);
    assert.deepEqual(check(keeperHeaderRule, 'agent/containers/keeper/container/a.c', text), []);
  });
});
