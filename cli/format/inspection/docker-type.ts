/** The Go type of a field in Docker's client, which determines the output for a missing field. */
export type DockerType =
  | 'text'
  | 'number'
  | 'boolean'
  | 'time'
  | 'duration'
  /** Base64 text. */
  | 'bytes'
  | { readonly list: DockerType }
  | { readonly map: DockerType }
  /** Nil when it is missing. */
  | { readonly pointer: DockerType }
  | { readonly fields: Fields };

export type Fields = Readonly<Record<string, DockerType>>;

/** A list, of strings by default. */
export function list(item: DockerType = 'text'): DockerType {
  return { list: item };
}

export function map(item: DockerType = 'text'): DockerType {
  return { map: item };
}

export function struct(fields: Fields): DockerType {
  return { fields };
}

export function pointer(target: DockerType): DockerType {
  return { pointer: target };
}

const NANOSECONDS = { h: 3_600_000_000_000, m: 60_000_000_000, s: 1_000_000_000, ms: 1_000_000, µs: 1_000 };

/** Formats `2026-08-01T12:00:00.500Z` as Go prints a time: `2026-08-01 12:00:00.5 +0000 UTC`. */
export function goTime(text: string): string {
  const [, date = '', time = '', fraction = ''] = /^([^T]+)T(\d\d:\d\d:\d\d)(\.\d+)?Z$/.exec(text) ?? [];
  if (date === '') return text;
  return `${date} ${time}${fraction.replace(/\.?0+$/, '')} +0000 UTC`;
}

/** Formats nanoseconds as Go prints a duration: `1m30s`, `1.5ms`. */
export function goDuration(nanoseconds: number): string {
  if (nanoseconds === 0) return '0s';
  const sign = nanoseconds < 0 ? '-' : '';
  let remaining = Math.abs(nanoseconds);
  const { h, m, s, ms, µs } = NANOSECONDS;
  if (remaining < s) {
    const [size, unit] = remaining >= ms ? [ms, 'ms'] : remaining >= µs ? [µs, 'µs'] : [1, 'ns'];
    return `${sign}${remaining / size}${unit}`;
  }
  const hours = Math.floor(remaining / h);
  remaining -= hours * h;
  const minutes = Math.floor(remaining / m);
  remaining -= minutes * m;
  const hoursText = hours > 0 ? `${hours}h` : '';
  return `${sign}${hoursText}${hours > 0 || minutes > 0 ? `${minutes}m` : ''}${remaining / s}s`;
}
