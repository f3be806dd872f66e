import type { ContainerSpec } from '../domain/container-spec.ts';
import type { Labels, Task, TaskSpec } from '../domain/objects.ts';
import { invalidArgument, type SkepError } from '../errors.ts';
import { TemplateFault } from '../go-template/fault.ts';
import { FUNCTIONS, type Functions } from '../go-template/functions.ts';
import { Misuse, type TemplateFunction } from '../go-template/misuse.ts';
import { parseTemplate } from '../go-template/parse.ts';
import { renderTemplate } from '../go-template/render.ts';
import { TemplateObject } from '../go-template/values.ts';
import { taskName } from '../identifiers.ts';
import { quote } from '../text/requirements.ts';
import { containersOf } from './sidecars.ts';

/** The data for a `{{…}}` in an environment variable, a host name or a mount. */
export interface TemplateContext {
  readonly task: TemplateTask;
  readonly nodeHostname: string;
}

type TemplateTask = Pick<Task, 'id' | 'serviceId' | 'serviceName' | 'slot' | 'nodeId' | 'serviceLabels'>;

const LABELS = '.Service.Labels';
const FIELDS: ReadonlyMap<string, (context: TemplateContext) => string> = new Map([
  ['.Service.ID', ({ task }) => task.serviceId],
  ['.Service.Name', ({ task }) => task.serviceName],
  ['.Node.ID', ({ task }) => task.nodeId],
  ['.Node.Hostname', ({ nodeHostname }) => nodeHostname],
  ['.Task.ID', ({ task }) => task.id],
  ['.Task.Name', ({ task }) => taskName(task)],
  ['.Task.Slot', ({ task }) => (task.slot > 0 ? String(task.slot) : task.nodeId)],
]);

/** In services, `join` takes the separator first, as in Docker. */
const join: TemplateFunction = ([separator, ...values]) => {
  const texts = [separator, ...values].map((value) => {
    if (typeof value === 'string') return value;
    throw new Misuse('join takes a separator and strings: join "-" .Service.Name .Task.Slot');
  });
  return texts.slice(1).join(texts[0]);
};

/** Matches what Go's printf writes for a mismatched verb, such as `%!d(string=a)`. Skep reports an error instead. */
const VERB_ERROR = /%!\S?\(.*/s;

const printf: TemplateFunction = (values, spend) => {
  const text = String(FUNCTIONS.get('printf')?.(values, spend));
  const verbError = VERB_ERROR.exec(text)?.[0];
  // If an argument itself contains `%!`, the match does not indicate a bad format.
  if (verbError === undefined || values.slice(1).some((value) => String(value).includes('%!'))) return text;
  throw new Misuse(`the format does not match its arguments: ${verbError.slice(0, 40)}`);
};

const SERVICE_FUNCTIONS: Functions = new Map([...FUNCTIONS, ['join', join], ['printf', printf]]);
const FUNCTION_NAMES = ['and', 'or', ...SERVICE_FUNCTIONS.keys()].sort();
/** The work limit of a template. Managers expand templates too, and a long loop must not block them. */
const MAX_EFFORT = 5_000_000;
const RENDER_OPTIONS = { functions: SERVICE_FUNCTIONS, maxEffort: MAX_EFFORT, failsOnNil: true };

const HELP =
  `available are ${[...FIELDS.keys(), LABELS].join(', ')} and the functions ${FUNCTION_NAMES.join(', ')}; ` +
  'for a literal {{x}} write {{"{{x}}"}}';

/** The data of a template. Uses a Map, so that user input cannot reach inherited properties. */
class TemplateData extends TemplateObject {
  readonly #fields: ReadonlyMap<string, unknown>;

  constructor(fields: readonly (readonly [name: string, value: unknown])[]) {
    super();
    this.#fields = new Map(fields);
  }

  field(name: string): unknown {
    return this.#fields.get(name);
  }

  names(): readonly string[] {
    return [...this.#fields.keys()];
  }

  entries(): readonly (readonly [name: string, value: unknown])[] {
    return [...this.#fields];
  }
}

function dataOf(context: TemplateContext): TemplateData {
  const part = (owner: string, extraFields: readonly (readonly [string, unknown])[] = []) => {
    const ownerFields = [...FIELDS].filter(([path]) => path.startsWith(`.${owner}.`));
    const fields = ownerFields.map(
      ([path, fieldOf]) => [path.slice(owner.length + 2), fieldOf(context)] as const,
    );
    return [owner, new TemplateData([...fields, ...extraFields])] as const;
  };
  const labels = context.task.serviceLabels?.items ?? {};
  return new TemplateData([part('Service', [['Labels', labels]]), part('Node'), part('Task')]);
}

/** A text in a container specification that may contain templates. */
export interface TemplatedText {
  /** The name for messages: `env A`. */
  readonly what: string;
  readonly text: string;
  /** The flag of `service update` that replaces it. */
  readonly flag: string;
}

export function templatedTexts({ env, hostname, mounts }: ContainerSpec): readonly TemplatedText[] {
  const variables = env.map((text) => {
    const name = text.split('=', 1)[0] ?? '';
    return { what: `env ${name}`, text, flag: `--env-add ${name}=…` };
  });
  const sources = mounts.flatMap((mount) =>
    mount.kind === 'tmpfs'
      ? []
      : [{ what: `the source of the mount at ${mount.target}`, text: mount.source, flag: '--mount-add …' }],
  );
  const hostnames =
    hostname === undefined ? [] : [{ what: 'hostname', text: hostname, flag: '--hostname …' }];
  return [...variables, ...hostnames, ...sources].filter(({ text }) => text.includes('{{'));
}

/** Returns the service labels to copy into a new task, or nothing if no template uses them. */
export function labelsForTemplates(spec: TaskSpec, labels: Labels): Pick<Task, 'serviceLabels'> {
  const isNeeded = containersOf(spec)
    .flatMap(templatedTexts)
    .some(({ text }) => text.includes('Labels'));
  return isNeeded ? { serviceLabels: { items: labels } } : {};
}

/** Returns the `{{…}}` that contains an error. */
function actionAt(text: string, at: number): string {
  const start = Math.max(text.lastIndexOf('{{', at), 0);
  const end = text.indexOf('}}', at);
  return text.slice(start, end < 0 ? text.length : end + 2);
}

function invalidTemplate(text: string, { message, at }: TemplateFault): SkepError {
  const action = quote(actionAt(text, at)).slice(1, -1);
  return invalidArgument(`invalid template ${action} in ${quote(text)}: ${message}`, { help: HELP });
}

function tryExpand(text: string, context: TemplateContext): string | TemplateFault {
  try {
    const template = parseTemplate(text, FUNCTION_NAMES);
    return renderTemplate(template, dataOf(context), RENDER_OPTIONS);
  } catch (thrown) {
    if (thrown instanceof TemplateFault) return thrown;
    throw thrown;
  }
}

const FIRST_RELEASE_PLACEHOLDER = /\{\{\s*(.*?)\s*\}\}/g;

/**
 * Expands a text as earlier versions of Skep did. They knew only field names, and left unclosed or multi-line actions
 * unchanged. Returns undefined if they would have rejected the text.
 */
function expandAsFirstRelease(text: string, context: TemplateContext): string | undefined {
  let isKnown = true;
  const filled = text.replace(FIRST_RELEASE_PLACEHOLDER, (whole, name: string) => {
    const fieldOf = FIELDS.get(name);
    isKnown &&= fieldOf !== undefined;
    return fieldOf?.(context) ?? whole;
  });
  return isKnown ? filled : undefined;
}

/** Expands templates such as `{{.Task.Name}}`. Throws INVALID_ARGUMENT for an invalid template. */
export function expandTemplate(text: string, context: TemplateContext): string {
  if (!text.includes('{{')) return text;
  const filled = tryExpand(text, context);
  if (typeof filled === 'string') return filled;
  const expanded = expandAsFirstRelease(text, context);
  if (expanded === undefined) throw invalidTemplate(text, filled);
  return expanded;
}

/** Expands the text for a dummy task and returns the error; undefined if the template is valid. */
export function templateFault(text: string, serviceLabels: Labels): SkepError | undefined {
  if (!text.includes('{{')) return undefined;
  const task = { id: '', serviceId: '', serviceName: '', slot: 1, nodeId: '' };
  const filled = tryExpand(text, {
    task: { ...task, serviceLabels: { items: serviceLabels } },
    nodeHostname: '',
  });
  return typeof filled === 'string' ? undefined : invalidTemplate(text, filled);
}
