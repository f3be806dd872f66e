/** The part of the URL after `#`: a view, the object that it shows, and the selected tab (`part`). */
export interface Route {
  readonly view: string;
  /** The name or ID of the object; empty for a list. */
  readonly subject: string;
  readonly part: string;
}

/** Parses a text such as `#/services/web/logs`. An invalid one leads to the map. */
export function parseRoute(hash: string): Route {
  const [view = '', subject = '', part = ''] = hash
    .replace(/^#?\/?/, '')
    .split('/')
    .map(decoded);
  return { view, subject, part };
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return '';
  }
}

export function hrefOf(...parts: readonly string[]): string {
  return `#/${parts.map(encodeURIComponent).join('/')}`;
}
