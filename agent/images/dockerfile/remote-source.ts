import { tryOr } from '../../../lib/errors.ts';
import { lastName } from '../../../lib/text/normalize-path.ts';

export type RemoteSource =
  | {
      readonly kind: 'file';
      readonly address: string;
      /** The last element of the address; empty = none. */
      readonly name: string;
      /** Expected digest (`sha256:…`) of the content; empty = none. */
      readonly checksum: string;
      readonly unpacks: boolean;
    }
  | {
      readonly kind: 'git';
      /** The address to pass to git, without the `#` fragment. */
      readonly address: string;
      /** A branch, tag or commit; empty = HEAD. */
      readonly reference: string;
      /** A path in the repository without outer slashes; empty = everything. */
      readonly folder: string;
      /** The expected commit ID or a prefix of it; empty = none. */
      readonly commit: string;
      readonly keepsGitFolder: boolean;
    };

export interface RemoteSettings {
  readonly checksum: string;
  readonly keepsGitFolder: boolean;
  readonly unpacks: boolean;
}

const ADDRESS = /^([a-z][a-z0-9+.-]*):\/\//i;
/** Matches `git@host:path`, the short form of ssh. */
const SSH_ADDRESS = /^[\w.-]+@[\w.-]+:(?!\/\/)/;
const HTTP_SCHEMES = ['http', 'https'];

export function isRemote(source: string): boolean {
  return ADDRESS.test(source) || SSH_ADDRESS.test(source);
}

/** Removes user names and passwords from addresses in a text. */
export function redactCredentials(text: string): string {
  return text.replace(/:\/\/[^/?#\s]*@/g, '://');
}

function schemeOf(source: string): string {
  return ADDRESS.exec(source)?.[1]?.toLowerCase() ?? 'ssh';
}

function splitFragment(source: string): readonly [address: string, reference: string, folder: string] {
  const [address = '', ...fragments] = source.split('#');
  const [reference = '', ...folders] = fragments.join('#').split(':');
  return [address, reference, folders.join(':').replace(/^\/+|\/+$/g, '')];
}

function nameIn(url: URL): string {
  const name = lastName(url.pathname);
  return tryOr(() => decodeURIComponent(name), name);
}

/** Parses an address as BuildKit does: an HTTP URL is a file unless it ends in `.git`. A string result is an error. */
export function readRemoteSource(source: string, settings: RemoteSettings): RemoteSource | string {
  const scheme = schemeOf(source);
  const isHttp = HTTP_SCHEMES.includes(scheme);
  if (scheme === 'ssh') return 'ssh is not supported: expected https, with the secret GIT_AUTH_TOKEN';
  if (!isHttp && scheme !== 'git') return `${scheme} is not supported: expected http, https or git`;
  if (!URL.canParse(source)) return 'invalid address: expected a URL such as https://example.org/file';
  const [address, reference, folder] = splitFragment(source);
  const { checksum, keepsGitFolder, unpacks } = settings;
  if (!isHttp || new URL(address).pathname.endsWith('.git')) {
    if (/^-|\.\.|[\s~^?*[\\]/.test(reference))
      return `${JSON.stringify(reference)} is not a branch, tag or commit`;
    if (folder.split('/').includes('..')) return 'the subfolder is outside of the repository';
    if (!/^(?:[0-9a-f]{7,64})?$/.test(checksum))
      return 'for a repository, --checksum must be a commit ID of 7 to 64 hexadecimal digits';
    return { kind: 'git', address, reference, folder, commit: checksum, keepsGitFolder };
  }
  if (keepsGitFolder) return '--keep-git-dir needs a repository, whose address ends with .git';
  if (!/^(?:sha256:[0-9a-f]{64})?$/.test(checksum))
    return '--checksum must be sha256: and 64 hexadecimal digits';
  return { kind: 'file', address, name: nameIn(new URL(address)), checksum, unpacks };
}
