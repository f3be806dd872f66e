import type { ServiceSpec } from '../domain/objects.ts';
import { templatedTexts, templateFault } from '../services/task-template.ts';
import { invalid, quote } from '../text/requirements.ts';

/**
 * Validates the templates of a service. `stored` is the specification being replaced, if any, which may contain invalid
 * templates that earlier versions accepted. Throws INVALID_ARGUMENT with a hint for correcting the template.
 */
export function validateTemplates(spec: ServiceSpec, stored: ServiceSpec | undefined): void {
  const storedTexts = new Set(
    stored === undefined ? [] : templatedTexts(stored.task.container).map(({ text }) => text),
  );
  for (const { what, text, flag } of templatedTexts(spec.task.container)) {
    const fault = templateFault(text, spec.labels);
    if (fault === undefined) continue;
    const remedy = storedTexts.has(text)
      ? `the stored service contains the template: correct it with ${flag} in this update; `
      : '';
    throw invalid(`service ${quote(spec.name)}`, `${what}: ${fault.message}`, `${remedy}${fault.help}`);
  }
}
