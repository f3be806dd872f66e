import { sharedLabel } from '../../../lib/containers/security-modules.ts';
import { SkepError } from '../../../lib/errors.ts';
import { utf8 } from './core/field-writer.ts';
import { MAX_OPTION_BYTES } from './core/mount-plan.ts';
import { LABEL_IN_ROOT, LABEL_ONCE, LABEL_REAPER } from './core/step-flags.ts';
import type { ContainerBind, ContainerRequest } from './executor.ts';
import type { Step } from './protocol.ts';

/** The labels of a container for the kernel's security modules; each is absent where the node has no such module. */
export interface SecurityLabels {
  /** The AppArmor profile. */
  readonly profile?: string;
  /** The SELinux label of the container's programs. Also absent if they inherit the keeper's label. */
  readonly program?: string;
  /** The SELinux label of the files that only this container uses. */
  readonly file?: string;
  /** The SELinux label of the image layers, which containers share. */
  readonly layer?: string;
}

export const NO_LABELS: SecurityLabels = {};

/** Sets the labels that the next exec applies. Runs while /proc still belongs to the node. */
export function planExecLabels({ profile, program }: SecurityLabels): Step[] {
  const write = (name: string, path: string, text: string): Step => ({
    kind: 'write',
    name,
    path,
    bytes: utf8(text),
  });
  return [
    ...(profile === undefined
      ? []
      : [write(`enter the AppArmor profile ${profile}`, '/proc/self/attr/apparmor/exec', `exec ${profile}`)]),
    ...(program === undefined ? [] : [write(`take the label ${program}`, '/proc/self/attr/exec', program)]),
  ];
}

function labelStep(path: string, text: string): Step {
  return { kind: 'label', name: `label ${path}`, path, text };
}

/** Labels bind sources while they can be reached by their path on the node. */
export function planBindLabels(binds: readonly ContainerBind[], file: string | undefined): Step[] {
  if (file === undefined) return [];
  return binds.flatMap(({ source, isManaged, relabel }) => {
    if (relabel === 'private') return [labelStep(source, file)];
    // Volumes, secrets and configs get the shared label, because any container may use them.
    return relabel === 'shared' || isManaged === true ? [labelStep(source, sharedLabel(file))] : [];
  });
}

/**
 * Labels the node's files that a container uses. `filesFolder` holds the files that Skep writes for it. The layers need
 * labels too: for memory-mapped programs and libraries, the kernel checks the layer, not the overlay mount.
 */
export function planLabels(
  { layers, files, binds, init }: Pick<ContainerRequest, 'layers' | 'files' | 'binds' | 'init'>,
  filesFolder: string,
  { file, layer }: SecurityLabels,
): Step[] {
  if (file === undefined || layer === undefined) return [];
  // The reaper is the init process that runs as PID 1 with `init`.
  const reaper = { ...labelStep('the reaper', layer), flags: LABEL_REAPER };
  return [
    ...layers.map((path) => ({ ...labelStep(path, layer), flags: LABEL_ONCE })),
    ...(files.length === 0 ? [] : [labelStep(filesFolder, file)]),
    ...planBindLabels(binds, file),
    ...(init ? [reaper] : []),
  ];
}

function withContext(step: Step, label: string, defaultOptions?: string): Step {
  const options = step.text ?? defaultOptions;
  const context = `context="${label}"`;
  const text = options === undefined ? context : `${options},${context}`;
  if (utf8(text).length > MAX_OPTION_BYTES) {
    throw new SkepError('FAILED_PRECONDITION', 'the image has too many layers for a mount with a label', {
      help: 'build the image with fewer layers, or run it with --security-opt label=disable',
    });
  }
  return { ...step, text };
}

/** Mount options of the empty folder that covers a masked folder. */
const MASK_OPTIONS = 'size=0k,mode=755';

function labelMount(step: Step, file: string): readonly Step[] {
  const { kind, other, path = '' } = step;
  if (kind === 'overlay' || (kind === 'mount' && (other === 'tmpfs' || other === 'devpts')))
    return [withContext(step, file)];
  if (kind === 'mask') return [withContext(step, file, MASK_OPTIONS)];
  if (kind === 'deviceTree') return [{ ...step, text: file }];
  // The kernel already mounted mqueue with the namespace, and accepts no other context for it.
  if (kind === 'mount' && other === 'mqueue')
    return [step, { ...labelStep(path, file), flags: LABEL_IN_ROOT }];
  return [step];
}

/** Adds the SELinux label `file` to the steps that mount file systems. Does nothing if `file` is undefined. */
export function labelMounts(steps: readonly Step[], file: string | undefined): readonly Step[] {
  return file === undefined ? steps : steps.flatMap((step) => labelMount(step, file));
}
