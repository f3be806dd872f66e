import { invalidArgument } from '../errors.ts';

/** The name of the variable that holds a private SSH key. */
export const SSH_KEY = 'SSH_PRIVATE_KEY';

const S3_VARIABLES = /^(AWS_[A-Z0-9_]+|HTTPS?_PROXY|NO_PROXY|SSL_CERT_FILE)$/;

/**
 * Parses the credentials for a backup destination: lines such as `AWS_ACCESS_KEY_ID=…`, or a private SSH key. Error
 * messages never contain a value.
 */
export function parseCredentials(text: string): Readonly<Record<string, string>> {
  if (/^\s*-----BEGIN [A-Z ]*PRIVATE KEY-----/.test(text))
    return { [SSH_KEY]: `${text.trim().replaceAll('\r\n', '\n')}\n` };
  const variables: Record<string, string> = {};
  for (const [index, line] of text.split('\n').entries()) {
    const content = line.trim().replace(/^export\s+/, '');
    if (content === '' || content.startsWith('#')) continue;
    const split = content.indexOf('=');
    const name = content.slice(0, split);
    if (split < 1 || !S3_VARIABLES.test(name)) {
      const problem = split < 1 ? 'is not NAME=VALUE' : 'sets a variable that S3 does not use';
      throw invalidArgument(`invalid credentials: line ${index + 1} ${problem}`, {
        help: 'use AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=… for S3, or a private key for SSH',
      });
    }
    variables[name] = content.slice(split + 1).replace(/^(["'])(.*)\1$/, '$2');
  }
  return variables;
}
