import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { parseDockerfile } from '../../../../agent/images/dockerfile/parse.ts';
import { copyOf, instructions, runOf } from './parsed-files.ts';

describe('a here-document', () => {
  it('ends at the line with its name', () => {
    assert.deepEqual(runOf('RUN <<EOF\na\n# b\n\n  c \\\nEOF\nRUN x').documents, [
      { name: 'EOF', content: 'a\n# b\n\n  c \\\n', expands: true, position: { line: 2, column: 5 } },
    ]);
  });

  it('loses leading tabs with <<-, and expands no variables if its name is quoted', () => {
    const { documents } = copyOf('COPY <<-"EOF" /a\n\t\tone\n\t two\n\tEOF');
    assert.deepEqual(documents[0], {
      name: 'EOF',
      content: 'one\n two\n',
      expands: false,
      position: { line: 2, column: 6 },
    });
  });

  it('can occur several times in one instruction', () => {
    const { documents, sources, destination } = copyOf("COPY a <<b <<'c' /d/\n1\nb\n2\nc");
    assert.deepEqual(
      documents.map(({ name, content, expands }) => [name, content, expands]),
      [
        ['b', '1\n', true],
        ['c', '2\n', false],
      ],
    );
    assert.deepEqual([sources.map((word) => word.text), destination.text], [['a'], '/d/']);
  });

  it('can be part of an ONBUILD instruction', () => {
    const [instruction] = instructions('ONBUILD RUN <<EOF\nmake\nEOF');
    assert.ok(instruction?.body.kind === 'onbuild');
    assert.equal(instruction.body.trigger.text, 'RUN <<EOF\nmake\nEOF');
  });

  const operators: readonly (readonly [line: string, names: readonly string[], expands?: boolean])[] = [
    ['cat << EOF > /x', ['EOF']],
    ['cat <<\tEOF', ['EOF']],
    ['cat <<- EOF', ['EOF']],
    ['cat << -EOF', ['-EOF']],
    ["cat << 'EOF'", ['EOF'], false],
    ['cat << "E O F" > /x', ['E O F'], false],
    ["<<'one two'", ['one two'], false],
    ["<<eo'f'", ['eof'], false],
    ["<<eo\\'f", ["eo'f"], true],
    ['<<\\EOF', ['EOF'], true],
    ['<<$EOF', ['$EOF'], true],
    ['cat <<A - 3<< B << "C"', ['A', 'B', 'C']],
    ["echo '((' <<EOF", ['EOF']],
  ];
  for (const [line, names, expands] of operators) {
    it(`is found in ${JSON.stringify(line)}`, () => {
      const { documents } = runOf(`RUN ${line}\n${names.map((name) => `1\n${name}\n`).join('')}RUN x`);
      assert.deepEqual(
        documents.map(({ name, content }) => [name, content]),
        names.map((name) => [name, '1\n']),
      );
      if (expands !== undefined) assert.equal(documents[0]?.expands, expands);
    });
  }

  it('keeps Windows line ends with a warning, but continued lines do not', () => {
    const text = 'FROM a\r\nRUN b \\\r\n  # c\r\n  && d\r\nCOPY <<EOF /e\r\n1\r\n2\r\nEOF\r\n';
    const { stages, warnings } = parseDockerfile(text, 'D');
    assert.deepEqual(
      stages[0]?.instructions.map((instruction) => instruction.text),
      ['RUN b   && d', 'COPY <<EOF /e\n1\r\n2\r\nEOF'],
    );
    assert.deepEqual(warnings, [
      'D:5:1: a here-document has CR LF line ends: save the file with LF if a program reads it',
    ]);
  });

  it('can have a space before its name in COPY, between other sources', () => {
    const { documents, sources, destination } = copyOf('COPY a << b c << "d e" /f/\n1\nb\n2\nd e');
    assert.deepEqual(
      documents.map(({ name, content }) => [name, content]),
      [
        ['b', '1\n'],
        ['d e', '2\n'],
      ],
    );
    assert.deepEqual([sources.map((word) => word.text), destination.text], [['a', 'c'], '/f/']);
  });

  it('uses a backslash to escape its name, regardless of the escape directive', () => {
    const file = parseDockerfile("# escape=`\nFROM x\nRUN <<a\\'b\n1\na'b\n", 'D');
    const body = file.stages[0]?.instructions[0]?.body;
    assert.ok(body?.kind === 'run');
    assert.equal(body.documents[0]?.content, '1\n');
  });

  const others = [
    ...['echo "<<EOF"', 'cat <<<EOF', 'cat <<< EOF', 'cat <<<"$A"', "echo it's <<EOF", 'cat <<'],
    ...['echo $((1<<2))', 'echo $((1 << 3))', 'echo $((1 << BITS))', 'echo $(( (A + 1) <<B ))'],
    ...['((x = 1 << y))', 'expr 1 << 3', '["cat", "<<EOF"]', '["cat", "<< EOF"]'],
  ];
  it('is not found in quotes, in <<<, in bit shifts, and after an unclosed quote', () => {
    for (const line of others) assert.deepEqual(runOf(`RUN ${line}\nRUN x`).documents, [], line);
  });
});
