import type { ServiceSpec } from '../domain/objects.ts';
import { templatedTexts, templateFault } from '../services/task-template.ts';
import { invalid, quote } from './rule.ts';

/**
 * `stored` is the specification being replaced, if any, which may contain templates that earlier versions
 * accepted. Throws INVALID_ARGUMENT with the template, the available names, and how to correct it.
 */
export function validateTemplates(spec: ServiceSpec, stored: ServiceSpec | undefined): void {
  const old = new Set(
    stored === undefined ? [] : templatedTexts(stored.task.container).map(({ text }) => text),
  );
  for (const { what, text, flag } of templatedTexts(spec.task.container)) {
    const fault = templateFault(text, spec.labels);
    if (fault === undefined) continue;
    const remedy = old.has(text)
      ? `the stored service contains the template: correct it with ${flag} in this update; `
      : '';
    throw invalid(`service ${quote(spec.name)}`, `${what}: ${fault.message}`, `${remedy}${fault.help}`);
  }
}
