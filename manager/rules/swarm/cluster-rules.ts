import type { Change, Cluster, ClusterSpec } from '../../../lib/domain/objects.ts';
import { failedPrecondition, invalidArgument } from '../../../lib/errors.ts';
import { isSameData } from '../../../lib/same-data.ts';
import { labelOwner } from '../../../lib/services/own-proxies.ts';
import type { AcmeBinding, ClusterResponse, UpdateClusterRequest } from '../../../proto/messages.ts';
import { requireCluster, type StoreView } from '../../store/store.ts';
import { checkedChanges } from '../check/check-write.ts';
import { requireVersion } from '../find.ts';
import type { Outcome } from '../rule.ts';
import { pathsInEffect } from '../web/closed-path-rules.ts';
import { completeIngressSpec } from '../web/swarm-ingress-rules.ts';
import { proxyFactsOf } from '../web/web-routes.ts';
import { completeEncryption } from './encryption-rules.ts';

/** Returns the cluster as users see it: without its private key and unlock key. */
export function showCluster(view: StoreView, cluster = requireCluster(view)): ClusterResponse {
  const owner = labelOwner(proxyFactsOf(view));
  const closed = pathsInEffect(view);
  const { id, version, createdAtMs, updatedAtMs, spec, joinTokens, rootAuthority, encryptionStage } = cluster;
  return {
    id,
    version,
    createdAtMs,
    updatedAtMs,
    spec,
    joinTokens,
    rootCertificatePem: rootAuthority.certificatePem,
    ...(encryptionStage === undefined ? {} : { encryptionStage }),
    ...(owner === undefined ? {} : { labelOwner: owner }),
    ...(closed.length === 0 ? {} : { closedPaths: { items: closed } }),
  };
}

export interface NewSecrets {
  readonly newJoinToken: (rootCertificatePem: string) => string;
  readonly newUnlockKey: () => string;
  readonly newId: () => string;
}

/** Returns the new unlock key: created when autolock is enabled, replaced on rotation, otherwise kept. */
function nextUnlockKey(cluster: Cluster, spec: ClusterSpec, rotate: boolean, newKey: () => string): string {
  if (spec.autolockManagers) return rotate || cluster.unlockKey === '' ? newKey() : cluster.unlockKey;
  if (!rotate) return '';
  throw failedPrecondition('cluster: there is no unlock key to rotate: autolock is off', {
    help: 'turn it on with skep swarm update --autolock=true',
  });
}

/** Stores settings, join tokens and the unlock key. Running managers adopt a new unlock key automatically. */
export function updateClusterRule(
  view: StoreView,
  { newJoinToken, newUnlockKey, newId }: NewSecrets,
  request: UpdateClusterRequest,
): Outcome<Cluster> {
  const cluster = requireCluster(view);
  requireVersion('cluster', request.version, cluster.version);
  const { replaceAfterMs } = cluster.spec;
  // Earlier clients do not know this setting.
  const spec = completeIngressSpec(cluster.spec, {
    ...(replaceAfterMs !== undefined && { replaceAfterMs }),
    ...completeEncryption(cluster.spec, request.spec ?? cluster.spec),
  });
  const { certificatePem } = cluster.rootAuthority;
  const joinTokens = {
    worker: request.rotateWorkerToken ? newJoinToken(certificatePem) : cluster.joinTokens.worker,
    manager: request.rotateManagerToken ? newJoinToken(certificatePem) : cluster.joinTokens.manager,
  };
  const unlockKey = nextUnlockKey(cluster, spec, request.rotateUnlockKey, newUnlockKey);
  const accounts = request.acmeBinding === undefined ? {} : boundAccounts(cluster, spec, request.acmeBinding);
  const { dashboardProxyKey, ...others } = cluster;
  const proxyKey =
    spec.ingress?.dashboardDomain === undefined ? {} : { dashboardProxyKey: dashboardProxyKey ?? newId() };
  const next: Cluster = { ...others, spec, joinTokens, unlockKey, ...accounts, ...proxyKey };
  if (isSameData(next, cluster)) return { changes: [], result: cluster };
  const isSameAuthority = isSameData(spec.acme, cluster.spec.acme) && request.acmeBinding === undefined;
  const retries = isSameAuthority ? [] : retryFailedOrders(view);
  return { changes: checkedChanges(view, [{ kind: 'put', object: next }, ...retries]), result: next };
}

/** Returns the ACME accounts with the external account credentials added, for the next registration. */
function boundAccounts(
  { acmeAccounts }: Cluster,
  { acme }: ClusterSpec,
  { keyId, key }: AcmeBinding,
): Pick<Cluster, 'acmeAccounts'> {
  if (acme === undefined) {
    throw invalidArgument('cluster: ACME credentials were given, but no certificate authority is set', {
      help: 'set it with --acme-server URL',
    });
  }
  if (keyId === '' || !/^[A-Za-z0-9_-]+=*$/.test(key)) {
    const problem = keyId === '' ? 'the key ID is missing' : 'the key is not in base64url';
    throw invalidArgument(`cluster: invalid credentials for the authority: ${problem}`, {
      help: 'copy the key ID and the key that the authority shows for your account',
    });
  }
  const { server } = acme;
  const items = acmeAccounts?.items ?? [];
  const existing = items.find((account) => account.server === server) ?? { server, url: '', keyPem: '' };
  const bound = { ...existing, url: '', bindingKeyId: keyId, bindingKey: key };
  return { acmeAccounts: { items: [...items.filter((account) => account !== existing), bound] } };
}

/** Retries failed orders at once after a change of the settings, because wrong settings are the usual reason. */
function retryFailedOrders({ certificates }: StoreView): readonly Change[] {
  const failed = [...certificates.values()].filter(({ problem }) => problem !== undefined);
  return failed.map(({ problem: _problem, renewAtMs: _renewAtMs, ...object }) => ({ kind: 'put', object }));
}
