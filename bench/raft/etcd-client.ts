/** The used part of the package etcd3, which is optional. */
interface EtcdPackage {
  readonly Etcd3: new (options: { readonly hosts: string }) => EtcdClient;
}

export interface EtcdClient {
  put(key: string): { value(value: Buffer): { exec(): Promise<unknown> } };
  /** Linearizable by default. */
  get(key: string): { buffer(): Promise<Buffer | null> };
  readonly maintenance: {
    status(): Promise<{ readonly leader: string; readonly header: { readonly member_id: string } }>;
  };
  close(): void;
}

const PACKAGE = 'etcd3';

/** Connects to etcd at `host:port`. Throws if the package is not installed. */
export async function connectEtcd(address: string): Promise<EtcdClient> {
  const { Etcd3 } = (await import(PACKAGE)) as EtcdPackage;
  return new Etcd3({ hosts: `http://${address}` });
}
