import type { RepositorySpec, ServiceSpec } from '../../../lib/domain/objects.ts';
import type { BackUpVolumeRequest } from '../../../proto/backup-messages.ts';
import type {
  DeployStackRequest,
  MethodRule,
  UpdateNodeRequest,
  UpdateServiceRequest,
} from '../../../proto/messages.ts';
import type { StoreView } from '../../store/store.ts';
import { requireKnownRole } from '../stacks/repository-rules.ts';
import { requireSupportedBackup } from '../volumes/backup-rules.ts';
import { requireSupportedNodeSettings, requireSupportedSettings } from './supported-settings.ts';

function requireKnownService(view: StoreView, spec: ServiceSpec): void {
  requireSupportedSettings(view, spec, view.servicesBy.named(spec.name)[0]?.spec);
}

/** Throws for a request with fields that a leader of an earlier version would ignore. */
export function requireKnownRequest(view: StoreView, kind: MethodRule['spec'], request: unknown): void {
  if (kind === 'new-service' || kind === 'service') {
    const { spec } = request as UpdateServiceRequest;
    if (spec !== undefined) requireKnownService(view, spec);
  } else if (kind === 'node') {
    const { spec } = request as UpdateNodeRequest;
    if (spec !== undefined) requireSupportedNodeSettings(view, spec);
  } else if (kind === 'backup') {
    requireSupportedBackup(view, request as BackUpVolumeRequest);
  } else if (kind === 'repository') {
    requireKnownRole(view, request as RepositorySpec);
  } else if (kind === 'stack') {
    for (const { spec } of (request as DeployStackRequest).services) requireKnownService(view, spec);
    for (const spec of (request as DeployStackRequest).backups?.items ?? [])
      requireSupportedBackup(view, { spec });
  }
}
