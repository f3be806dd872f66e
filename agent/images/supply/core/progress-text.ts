import type { ImageProgress, LayerPhase } from '../../../../lib/domain/image.ts';

interface LayerProgress {
  readonly phase: LayerPhase;
  readonly currentBytes: number;
  readonly totalBytes: number;
}

export interface SupplyProgress {
  /** The current action: `pulling web:1 from registry.example`. */
  readonly headline: string;
  /** A message about the whole image, such as the reason of a retry. */
  readonly note: string;
  readonly layers: ReadonlyMap<string, LayerProgress>;
}

export const NO_PROGRESS: SupplyProgress = { headline: '', note: '', layers: new Map() };

const MB = 1_000_000;
const KB = 1_000;

export function afterProgress(before: SupplyProgress, event: ImageProgress): SupplyProgress {
  const { layer, message, phase, currentBytes, totalBytes } = event;
  if (layer === '') {
    if (message === '') return before;
    if (before.headline !== '' && message.startsWith(before.headline))
      return { ...before, note: message.slice(before.headline.length) };
    // A new source starts its own progress.
    return { headline: message, note: '', layers: new Map() };
  }
  const known = before.layers.get(layer);
  const layers = new Map(before.layers);
  layers.set(layer, { phase, currentBytes, totalBytes: totalBytes || (known?.totalBytes ?? 0) });
  return { ...before, note: '', layers };
}

function isDone({ phase }: LayerProgress): boolean {
  return phase === 'done' || phase === 'present';
}

function bytesText(layers: readonly LayerProgress[]): string {
  const sized = layers.filter(({ phase, totalBytes }) => phase !== 'present' && totalBytes > 0);
  const total = sized.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
  if (total === 0) return '';
  const current = sized.reduce((sum, layer) => {
    const isWhole = isDone(layer) || layer.phase === 'unpacking' || layer.phase === 'checking';
    return sum + (isWhole ? layer.totalBytes : Math.min(layer.currentBytes, layer.totalBytes));
  }, 0);
  const [unit, name] = total >= MB ? [MB, 'MB'] : [KB, 'kB'];
  return `${Math.floor(current / unit)} of ${Math.ceil(total / unit)} ${name}`;
}

/**
 * Returns a line such as `pulling web:1 from registry.example: 3 of 8 layers, 45 of 120 MB`; empty without progress.
 */
export function progressText({ headline, note, layers }: SupplyProgress): string {
  if (layers.size === 0) return headline + note;
  const all = [...layers.values()];
  const bytes = bytesText(all);
  const counts = `${all.filter(isDone).length} of ${all.length} layers`;
  const parts = bytes === '' ? counts : `${counts}, ${bytes}`;
  return headline === '' ? parts : `${headline}: ${parts}${note}`;
}
