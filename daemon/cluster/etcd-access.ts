import type { Command } from 'commander';

import type { EtcdAccess } from '../../manager/etcd/etcd-client.ts';
import { readOptionFile } from '../option-file.ts';

/** The paths of the credential files for etcd, and the user name. An empty string means not set. */
export interface EtcdFiles {
  readonly ca: string;
  readonly certificate: string;
  readonly key: string;
  readonly user: string;
  readonly passwordFile: string;
}

export function addEtcdOptions(command: Command): Command {
  return command
    .option('--etcd-ca <file>', 'certificate authority of the etcd that stores the state; enables TLS', '')
    .option('--etcd-cert <file>', 'client certificate of this manager for etcd', '')
    .option('--etcd-key <file>', 'key of the certificate in --etcd-cert', '')
    .option('--etcd-user <name>', 'user name for etcd', '')
    .option('--etcd-password-file <file>', 'file with the password of --etcd-user', '');
}

/** Reads the etcd options. Exits if an option is set without another option that it needs. */
export function etcdFilesOf(command: Command): EtcdFiles {
  const {
    etcdCa: ca,
    etcdCert: certificate,
    etcdKey: key,
    etcdUser: user,
    etcdPasswordFile,
  } = command.opts();
  if ((certificate === '') !== (key === ''))
    command.error('--etcd-cert and --etcd-key must be used together');
  if (certificate !== '' && ca === '') command.error('--etcd-cert needs --etcd-ca, which enables TLS');
  if ((user === '') !== (etcdPasswordFile === '')) {
    command.error('--etcd-user and --etcd-password-file must be used together');
  }
  return { ca, certificate, key, user, passwordFile: etcdPasswordFile };
}

const HELP = 'every manager needs this file while etcd stores the state: provide it, then restart skepd';

const read = (option: string, path: string): Promise<string> => readOptionFile(option, path, HELP);

/**
 * Reads the credential files. Called at each start of a manager, because certificates may have been renewed. Throws
 * FAILED_PRECONDITION, naming the file that cannot be read.
 */
export async function readEtcdAccess(files: EtcdFiles): Promise<EtcdAccess> {
  const { ca, certificate, key, user, passwordFile } = files;
  const own =
    certificate === ''
      ? {}
      : {
          own: {
            certificatePem: await read('--etcd-cert', certificate),
            keyPem: await read('--etcd-key', key),
          },
        };
  return {
    ...(ca === '' ? {} : { tls: { rootCertificatePem: await read('--etcd-ca', ca), ...own } }),
    ...(user === ''
      ? {}
      : {
          login: { user, password: (await read('--etcd-password-file', passwordFile)).replace(/\r?\n$/, '') },
        }),
  };
}
