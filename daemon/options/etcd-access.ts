import type { Command } from 'commander';

import type { EtcdAccess } from '../../manager/etcd/etcd-client.ts';
import { readOptionFile } from './option-file.ts';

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
  const { etcdCa, etcdCert, etcdKey, etcdUser, etcdPasswordFile } = command.opts();
  if ((etcdCert === '') !== (etcdKey === ''))
    command.error('--etcd-cert and --etcd-key must be used together');
  if (etcdCert !== '' && etcdCa === '') command.error('--etcd-cert needs --etcd-ca, which enables TLS');
  if ((etcdUser === '') !== (etcdPasswordFile === '')) {
    command.error('--etcd-user and --etcd-password-file must be used together');
  }
  return { ca: etcdCa, certificate: etcdCert, key: etcdKey, user: etcdUser, passwordFile: etcdPasswordFile };
}

const HELP = 'every manager needs this file while etcd stores the state: provide it, then restart skepd';

const read = (option: string, path: string): Promise<string> => readOptionFile(option, path, HELP);

/**
 * Reads the credential files. Called at each start of a manager, because certificates may have been renewed. Throws
 * FAILED_PRECONDITION, naming the file that cannot be read.
 */
export async function readEtcdAccess(files: EtcdFiles): Promise<EtcdAccess> {
  const { ca, user, passwordFile } = files;
  const tls = ca === '' ? {} : { tls: await readTls(files) };
  if (user === '') return tls;
  const password = await read('--etcd-password-file', passwordFile);
  return { ...tls, login: { user, password: password.replace(/\r?\n$/, '') } };
}

async function readTls({ ca, certificate, key }: EtcdFiles): Promise<NonNullable<EtcdAccess['tls']>> {
  if (certificate === '') return { rootCertificatePem: await read('--etcd-ca', ca) };
  const certificatePem = await read('--etcd-cert', certificate);
  const keyPem = await read('--etcd-key', key);
  return { rootCertificatePem: await read('--etcd-ca', ca), own: { certificatePem, keyPem } };
}
