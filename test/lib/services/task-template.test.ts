import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { expandTemplate, type TemplateContext, templateFault } from '../../../lib/services/task-template.ts';

const LABELS = { 'com.example.team': 'bees', tier: 'front' };
const CONTEXT: TemplateContext = {
  task: {
    id: 'task1',
    serviceId: 'service1',
    serviceName: 'web',
    slot: 3,
    nodeId: 'node1',
    serviceLabels: { items: LABELS },
  },
  nodeHostname: 'h1',
};

describe('a template in a service', () => {
  const filled: readonly (readonly [template: string, text: string])[] = [
    ['plain }} text', 'plain }} text'],
    ['{{.Service.ID}} {{.Service.Name}}', 'service1 web'],
    ['{{.Node.ID}} {{.Node.Hostname}}', 'node1 h1'],
    ['{{.Task.ID}} {{.Task.Name}} {{.Task.Slot}}', 'task1 web.3.task1 3'],
    ['{{ .Task.Slot }}', '3'],
    ['{{index .Service.Labels "com.example.team"}}', 'bees'],
    ['{{ index .Service.Labels `tier` }}', 'front'],
    ['{{index .Service.Labels "none"}}.', '.'],
    ['{{index .Service.Labels "constructor"}}.', '.'],
    ['{{.Service.Labels.tier}}', 'front'],
    ['{{.Service.Labels}}', 'map[com.example.team:bees tier:front]'],
    ['{{"{{x}}"}}', '{{x}}'],
    ['{{`{{x}}`}} {{"a \\"b\\"\\n"}}', '{{x}} a "b"\n'],
    ['{{"{{"}}open', '{{open'],
    ['a  {{- .Task.Slot -}}  b', 'a3b'],
    ['a {{/* a word about it */}}b', 'a b'],
    ['a {{- /* nothing */ -}} b', 'ab'],
    ['{{join "-" .Service.Name .Task.Slot}}', 'web-3'],
    ['{{printf "%s_%v %q %%" .Service.Name .Task.Slot .Node.ID}}', 'web_3 "node1" %'],
    ['{{.Service.Name | printf "%s!"}}', 'web!'],
    ['{{print (index .Service.Labels "tier") "/" .Task.Slot}}', 'front/3'],
    ['{{if eq .Task.Slot "3"}}third{{else}}other{{end}}', 'third'],
    [
      '{{range $name, $value := .Service.Labels}}{{$name}}={{$value}};{{end}}',
      'com.example.team=bees;tier=front;',
    ],
    ['{{with index .Service.Labels "none"}}{{.}}{{else}}no tier{{end}}', 'no tier'],
    ['{{upper .Service.Name}}', 'WEB'],
  ];
  for (const [template, text] of filled) {
    it(`is evaluated: ${template}`, () => {
      assert.equal(templateFault(template, LABELS), undefined);
      assert.equal(expandTemplate(template, CONTEXT), text);
    });
  }

  const refused: readonly (readonly [template: string, reason: RegExp])[] = [
    ['{{.Nothing}}', /unknown field \.Nothing/],
    ['a{{.Task.ID}} {{.Nothing}} b', /unknown field \.Nothing/],
    ['{{constructor}}', /"constructor"/],
    ['{{.constructor}}', /unknown field \.constructor/],
    ['{{.Service.Labels.constructor}}', /the value is nil/],
    ['{{__proto__}}', /"__proto__"/],
    ['{{.Task.name}}', /unknown field \.name/],
    ['{{x}}', /"x"/],
    ['{{}}', /missing/],
    ['{{.Task.ID .Task.Name}}', /\.Task\.ID is not a function and takes no arguments/],
    ['{{if .Task.Slot}}a', /unclosed/],
    ['{{index .Service.Name "x"}}', /error calling index: a list is indexed by numbers, not a string/],
    ['{{printf "%d" .Task.Slot}}', /error calling printf: the format does not match its arguments/],
    ['{{(print "a"}}', /unclosed/],
    [`{{${'('.repeat(5_000)}}}`, /deep|within each other/],
    ['{{"a\\d"}}', /unknown escape sequence \\d/],
    ['{{.Task.ID', /unclosed/],
    ['{{ .Task.ID }', /unclosed/],
    ['{{range 1000000000}}x{{end}}', /the output of the template is too large/],
  ];
  for (const [template, reason] of refused) {
    it(`is refused: ${template.slice(0, 40)}`, () => {
      const fault = templateFault(template, LABELS);
      assert.equal(fault?.code, 'INVALID_ARGUMENT');
      assert.match(fault?.message ?? '', reason);
      assert.match(
        fault?.help ?? '',
        /available are \.Service\.ID, \.Service\.Name, \.Node\.ID, \.Node\.Hostname/,
      );
    });
  }

  it('remains text if it is not closed or contains a line break, as in earlier versions', () => {
    for (const text of ['A={{', '{{.Task.ID', '{{ a\nb }} {{.Task.ID}'])
      assert.equal(expandTemplate(text, CONTEXT), text);
    assert.throws(
      () => expandTemplate('{{.Nothing}}', CONTEXT),
      /invalid template \{\{\.Nothing\}\} in "\{\{\.Nothing\}\}": unknown field/,
    );
  });

  it('can produce any text with a constant', async () => {
    const piece = fc.constantFrom('{{', '}}', '"', '\\', '-', ' ', '.Task.ID', '/*', 'x', 'é', '\n');
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 12 }), (pieces) => {
        const text = pieces.join('');
        const escaped = text.replace(/["\\]/g, '\\$&').replaceAll('\n', '\\n');
        assert.equal(expandTemplate(`a{{"${escaped}"}}b`, CONTEXT), `a${text}b`);
      }),
      { seed: 7, numRuns: 200 },
    );
  });

  it('has the same result as in the first version, if it was valid there', async () => {
    const piece = fc.constantFrom(
      '{{',
      '}}',
      '{{.Task.ID}}',
      '{{ .Task.Slot }}',
      '{{.Node.Hostname}}',
      '"',
      ' ',
      'x',
      '\n',
    );
    const values: Readonly<Record<string, string>> = {
      '.Task.ID': 'task1',
      '.Task.Slot': '3',
      '.Node.Hostname': 'h1',
    };
    await fc.assert(
      fc.property(fc.array(piece, { maxLength: 12 }), (pieces) => {
        const text = pieces.join('');
        const names = [...text.matchAll(/\{\{\s*(.*?)\s*\}\}/g)].map(([, name = '']) => name);
        fc.pre(names.every((name) => name in values));
        const expected = text.replace(/\{\{\s*(.*?)\s*\}\}/g, (_, name: string) => values[name] ?? '');
        assert.equal(expandTemplate(text, CONTEXT), expected);
      }),
      { seed: 7, numRuns: 500 },
    );
  });
});
