// biome-ignore-all lint/suspicious/noTemplateCurlyInString: variables of Dockerfiles look like those of templates.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import { refusalOf } from '../../../harness/refusal.ts';
import { bodyOf, copyOf, instructions, lineOf, refusal, runOf } from './parsed-files.ts';

describe('the lines of a Dockerfile', () => {
  it('are joined after a backslash at the end, without the line break', () => {
    assert.equal(lineOf('RUN a \\\n  && b \\  \n  && c'), 'a   && b   && c');
    assert.equal(lineOf('RUN a\\\r\n b\r\n'), 'a b');
  });

  it('are not joined if the backslash is escaped', () => {
    assert.equal(instructions('RUN a \\\\\nRUN b').length, 2);
  });

  it('can have comments and empty lines between joined lines, with a warning for empty lines', () => {
    const file = parseDockerfile('FROM scratch\nRUN a \\\n# said\n\n   # more\n  b', 'Dockerfile');
    assert.deepEqual(file.stages[0]?.instructions[0]?.body, {
      kind: 'run',
      command: { kind: 'shell', line: 'a   b' },
      mounts: [],
      network: null,
      insecure: null,
      documents: [],
    });
    assert.match(file.warnings.join(), /^Dockerfile:4:1: an empty line within an instruction/);
  });

  it('keep a # that is not at the start', () => {
    assert.equal(lineOf('RUN echo a # b'), 'echo a # b');
  });
});

describe('an instruction', () => {
  it('accepts a JSON array as arguments, and anything else as a shell command', () => {
    assert.deepEqual(runOf('RUN ["a", "b c"]').command, { kind: 'exec', argv: ['a', 'b c'] });
    assert.deepEqual(runOf("RUN ['a']").command, { kind: 'shell', line: "['a']" });
    assert.deepEqual(runOf('RUN [ -f x ]').command, { kind: 'shell', line: '[ -f x ]' });
  });

  it('can be lowercase', () => {
    assert.equal(instructions('run a')[0]?.text, 'RUN a');
  });

  it('accepts flags, also in quotes', () => {
    const body = runOf(
      'RUN --mount=type=cache,target=/c --mount="type=tmpfs,target=/t t" --network=none -- --make',
    );
    assert.deepEqual(
      body.mounts.map((mount) => [mount.type, mount.options.target?.text]),
      [
        ['cache', '/c'],
        ['tmpfs', '/t t'],
      ],
    );
    assert.deepEqual([body.network, body.command], ['none', { kind: 'shell', line: '--make' }]);
    const copy = copyOf(
      'COPY --from=0 --chown=a:b --chmod=755 --exclude=*.o --exclude=x --link --parents=false a b',
    );
    assert.deepEqual(
      [
        copy.from?.text,
        copy.owner?.text,
        copy.mode?.text,
        copy.exclude.map((word) => word.text),
        copy.keepsParents,
      ],
      ['0', 'a:b', '755', ['*.o', 'x'], false],
    );
  });

  it('uses the rest of the line as value of ENV without an equals sign', () => {
    const body = bodyOf('ENV A  b = "c"');
    assert.ok(body.kind === 'env');
    assert.deepEqual(body.pairs, [
      {
        name: { text: 'A', position: { line: 2, column: 5 } },
        value: { text: 'b = "c"', position: { line: 2, column: 8 } },
      },
    ]);
  });

  it('has the position of each word, also on a continued line', () => {
    const body = bodyOf('  EXPOSE 80 \\\n   443');
    assert.ok(body.kind === 'expose');
    assert.deepEqual(
      body.words.map((word) => word.position),
      [
        { line: 2, column: 10 },
        { line: 3, column: 4 },
      ],
    );
  });
});

describe('an invalid Dockerfile is refused with position and expected syntax:', () => {
  const head = 'FROM scratch\n';
  const refused: readonly (readonly [text: string, message: string])[] = [
    ['', 'Dockerfile:1:1: the file has no stages: expected FROM'],
    ['RUN x', 'Dockerfile:1:1: RUN before the first FROM: expected FROM, or ARG'],
    ['# syntax=my/own', 'Dockerfile:1:1: # syntax=my/own is not supported: expected docker/dockerfile'],
    ['# escape=x', 'Dockerfile:1:1: # escape=x: expected a backslash or a backtick'],
    ['# escape=`\n# escape=`', 'Dockerfile:2:1: duplicate # escape='],
    ['FROM', 'Dockerfile:1:5: FROM: expected an image'],
    ['FROM a b', 'Dockerfile:1:8: FROM a: expected AS and a name'],
    ['FROM a AS', 'Dockerfile:1:8: FROM a: expected AS and a name'],
    ['FROM a AS 1x', 'Dockerfile:1:11: the stage name "1x": expected a letter'],
    [
      'FROM --plattform=x a',
      'Dockerfile:1:6: FROM --plattform is not supported: expected one of --platform; did you mean',
    ],
    [`${head}  RNU x`, 'Dockerfile:2:3: unknown instruction "RNU": did you mean RUN?'],
    [`${head}WHATEVER x`, 'Dockerfile:2:1: unknown instruction "WHATEVER": expected one of ADD, ARG'],
    [`${head}RUN`, 'Dockerfile:2:4: RUN: the command is missing'],
    [`${head}RUN []`, 'Dockerfile:2:5: RUN: the command is missing'],
    [`${head}CMD ["a", 1]`, 'Dockerfile:2:5: invalid list: expected ["…", "…"]'],
    [
      `${head}RUN --mount=type=ssh x`,
      'Dockerfile:2:13: RUN --mount=type=ssh is not supported: expected one of cache, bind, tmpfs, secret',
    ],
    [
      `${head}RUN a \\\n && b\nRUN --mount=type=cache,targte=/x y`,
      'Dockerfile:4:24: RUN --mount=type=cache has no option "targte"',
    ],
    [`${head}RUN --mount=type=tmpfs,target x`, 'Dockerfile:2:24: "target": expected target=VALUE'],
    [`${head}RUN --mount=from=$x,target=/a x`, 'Dockerfile:2:18: from= does not expand variables'],
    [`${head}RUN --security=root x`, 'Dockerfile:2:16: RUN --security="root": expected sandbox, insecure'],
    [`${head}RUN --device=gpu x`, 'Dockerfile:2:5: RUN --device is not supported'],
    [`${head}RUN --network=lan x`, 'Dockerfile:2:15: RUN --network="lan": expected default, none, host'],
    [`${head}RUN --network=none --network=none x`, 'Dockerfile:2:20: duplicate flag RUN --network'],
    [`${head}RUN --mount x`, 'Dockerfile:2:5: RUN --mount has no value'],
    [`${head}RUN <<EOF\nx`, 'Dockerfile:2:5: the here-document has no end: expected a line "EOF"'],
    [
      `${head}RUN <<EOF\nx\nEOF \n`,
      'Dockerfile:2:5: the here-document has no end: expected a line "EOF" without the blanks in line 4',
    ],
    [`${head}COPY a`, 'Dockerfile:2:6: COPY: expected one or more sources and a destination'],
    [`${head}COPY /d <<EOF\nx\nEOF`, 'Dockerfile:2:6: COPY: expected one or more sources and a destination'],
    [`${head}COPY --form=x a b`, 'Dockerfile:2:6: COPY --form is not supported'],
    [`${head}COPY --from=$x a b`, 'Dockerfile:2:13: COPY --from does not expand variables'],
    [`${head}COPY --parents=yes a b`, 'Dockerfile:2:6: COPY --parents="yes": expected true or false'],
    [`${head}COPY https://x/y /z`, 'Dockerfile:2:6: "https://x/y" is an address: expected files of the'],
    [`${head}ADD --from=x a b`, 'Dockerfile:2:5: ADD --from is not supported'],
    [`${head}ENV`, 'Dockerfile:2:4: ENV: expected name=value'],
    [`${head}ENV a`, 'Dockerfile:2:5: ENV "a" has no value: expected name=value'],
    [`${head}ENV a=1 b`, 'Dockerfile:2:9: ENV "b": expected name=value'],
    [`${head}LABEL a=1 =b`, 'Dockerfile:2:11: LABEL "=b": the name is missing'],
    [`${head}ENV a="b`, 'Dockerfile:2:7: missing closing "'],
    [`${head}ENV a=b\${c`, 'Dockerfile:2:8: a variable has no closing brace: expected }'],
    [`${head}ENV a=\${}`, 'Dockerfile:2:7: a variable in braces has no name'],
    [`${head}ENV a=\${b!c}`, 'Dockerfile:2:7: unknown operator "!" in ${: expected }, :-'],
    [`${head}ARG 1=2`, 'Dockerfile:2:5: ARG "1": expected a name'],
    [`${head}ARG`, 'Dockerfile:2:4: ARG: expected NAME or NAME=DEFAULT'],
    [`${head}SHELL bash`, 'Dockerfile:2:7: SHELL: expected a list'],
    [`${head}EXPOSE`, 'Dockerfile:2:7: EXPOSE: expected PORT'],
    [`${head}WORKDIR`, 'Dockerfile:2:8: WORKDIR: the folder is missing'],
    [`${head}HEALTHCHECK curl`, 'Dockerfile:2:13: HEALTHCHECK: expected CMD and a command, or NONE'],
    [
      `${head}HEALTHCHECK --interval=soon CMD x`,
      'Dockerfile:2:24: HEALTHCHECK --interval="soon": expected a duration',
    ],
    [`${head}HEALTHCHECK --retries=1 NONE`, 'Dockerfile:2:13: HEALTHCHECK NONE: expected no --retries'],
    [`${head}ONBUILD FROM x`, 'Dockerfile:2:9: ONBUILD FROM is not allowed'],
    [`${head}ONBUILD ONBUILD RUN x`, 'Dockerfile:2:9: ONBUILD ONBUILD is not allowed'],
    [`${head}ONBUILD RUN`, 'Dockerfile:2:12: RUN: the command is missing'],
  ];
  for (const [text, message] of refused) {
    it(JSON.stringify(text), () => {
      const error = refusal(text);
      assert.equal(error.message.slice(0, message.length), message);
      assert.equal(error.code, 'INVALID_ARGUMENT');
    });
  }

  it('a MAINTAINER instruction gives a warning', () => {
    const file = parseDockerfile(`${head}MAINTAINER me <me@x>`, 'Dockerfile');
    assert.match(file.warnings.join(), /^Dockerfile:2:1: MAINTAINER is deprecated/);
  });
});

describe('a Dockerfile is refused above the limit of', () => {
  const limits: readonly (readonly [what: string, text: string, message: RegExp])[] = [
    ['file length', `FROM x\n#${'y'.repeat(1 << 20)}`, /the file is longer than/],
    ['instruction length', `FROM x\nRUN ${'y'.repeat(70_000)}`, /Dockerfile:2:1: the instruction is longer/],
    [
      'joined instruction length',
      `FROM x\nRUN a\\\n${'yyyyyyyyy\\\n'.repeat(8_000)}`,
      /Dockerfile:2:1: the instruction is/,
    ],
    ['instructions', `FROM x\n${'RUN y\n'.repeat(2_001)}`, /Dockerfile:2001:1: more than 2000 instructions/],
    ['stages', 'FROM x\n'.repeat(201), /Dockerfile:201:1: more than 200 stages/],
    [
      'a here-document',
      `FROM x\nRUN <<E\n${'y\n'.repeat(150_000)}E`,
      /Dockerfile:2:5: the here-document is longer/,
    ],
    [
      'here-documents',
      `FROM x\nRUN ${'<<E '.repeat(33)}\n${'E\n'.repeat(33)}`,
      /more than 32 here-documents/,
    ],
    [
      'nested variables',
      `FROM x\nENV a=${'${a:-'.repeat(17)}${'}'.repeat(17)}`,
      /Dockerfile:2:\d+: more than 16 nested \$\{/,
    ],
  ];
  for (const [what, text, message] of limits) {
    it(`${what}`, () => {
      const error = refusal(text);
      assert.match(error.message, message);
      assert.equal(error.code, 'RESOURCE_EXHAUSTED');
    });
  }

  it('parses many spaces and joined lines quickly', () => {
    assert.equal(instructions(`RUN a${' '.repeat(60_000)}b`).length, 1);
    assert.equal(instructions(`EXPOSE ${'8\\\n \\\n'.repeat(15_000)}`).length, 1);
  });
});

describe('any text as Dockerfile', () => {
  const fragments = fc.constantFrom(
    ...[
      'FROM a AS b\n',
      'RUN ',
      'COPY --from=b ',
      '--mount=type=',
      'cache,',
      '<<EOF',
      '\nEOF\n',
      '\\\n',
      '# escape=`\n',
    ],
    ...[
      'ENV a=',
      '${',
      '}',
      '"',
      "'",
      '\\',
      '$a',
      ' ',
      '\n',
      '[',
      '"x"',
      ']',
      ',',
      'ONBUILD ',
      'HEALTHCHECK CMD ',
      '\0',
    ],
    ...[
      'ARG x=1\n',
      'EXPOSE 80\n',
      'LABEL ',
      '=',
      '--',
      'é',
      '\t',
      '\r\n',
      '#',
      'a b',
      'SHELL ',
      'VOLUME ',
      '/',
    ],
  );

  it('is parsed, or refused with a position', async () => {
    await fc.assert(
      fc.property(fc.array(fc.oneof(fragments, fc.string({ maxLength: 4 })), { maxLength: 40 }), (parts) => {
        const refused = refusalOf(() => parseDockerfile(parts.join(''), 'Dockerfile'));
        if (refused !== undefined) assert.match(refused.message, /^Dockerfile:[1-9]\d*:[1-9]\d*: ./s);
      }),
      { numRuns: 2_000 },
    );
  });

  it('gives the same instructions after it is parsed, printed and parsed again', async () => {
    const one = fc.constantFrom(
      'RUN a \\\n b',
      'ENV a=1 \\\n b="c d"',
      'copy <<E  x /y/\n1\nE',
      'CMD  ["a"]',
      'ONBUILD run x',
    );
    await fc.assert(
      fc.property(fc.array(one, { maxLength: 6 }), (lines) => {
        const texts = instructions(lines.join('\n')).map((instruction) => instruction.text);
        assert.deepEqual(
          instructions(texts.join('\n')).map((instruction) => instruction.text),
          texts,
        );
      }),
    );
  });
});
