import type { RegistryLogin } from '../../lib/domain/image.ts';
import { invalidArgument } from '../../lib/errors.ts';
import { isDigest, parseReference } from '../../lib/images/image-reference.ts';
import { fieldsOf } from '../json/fields.ts';
import { parseJson } from '../json/json-text.ts';
import { loginAt } from '../system/login.ts';

/** Parses the login in the X-Registry-Auth header; undefined if there is none. Throws INVALID_ARGUMENT. */
export function registryLoginOf(header: string | undefined, image: string): RegistryLogin | undefined {
  if (header === undefined || header === '' || image === '' || isDigest(image)) return undefined;
  // Clients may send URL-safe base64, which Buffer decodes too.
  const text = Buffer.from(header, 'base64').toString('utf8');
  const auth = fieldsOf(parseJson(text === '' ? '{}' : text, 'the header X-Registry-Auth'));
  if (auth.text('registrytoken') !== '') {
    throw invalidArgument('registry tokens (registrytoken) are not supported', {
      help: 'log in with a username, or with an identity token',
    });
  }
  const login = loginAt(parseReference(image).domain, auth);
  return login.username === '' && login.identityToken === '' ? undefined : login;
}
