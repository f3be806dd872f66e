import type { LocalContainerSpec } from '../domain/local-container.ts';

/** Reports whether a security option is `systempaths=unconfined`, which only single containers have. */
export function opensSystemPaths(option: string): boolean {
  return /^systempaths[=:]unconfined$/.test(option);
}

/** Returns what `systempaths=unconfined` sets, if it is among the security options. */
export function systemPathsOf(
  options: readonly string[],
): Pick<LocalContainerSpec, 'showsMaskedPaths' | 'hasWritableProc'> {
  return options.some(opensSystemPaths) ? { showsMaskedPaths: true, hasWritableProc: true } : {};
}
