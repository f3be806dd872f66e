import type { Guarded } from './gate.ts';
import type { Recorder } from './recorder.ts';
import type {
  auditMethods,
  containerMethods,
  controlMethods,
  detailsMethods,
  holdingsMethods,
  imageMethods,
  localMethods,
  nodeNetworksMethods,
} from './services.ts';

export interface NodeServices {
  readonly control: typeof controlMethods;
  readonly local: typeof localMethods;
  readonly containers: typeof containerMethods;
  readonly images: typeof imageMethods;
  readonly networks: typeof nodeNetworksMethods;
}

/** All that a node answers for its users, behind the gate. Entrances get these handlers and no others. */
export type GuardedNode = { readonly [Name in keyof NodeServices]: Guarded<NodeServices[Name]> } & {
  readonly holdings: Guarded<typeof holdingsMethods>;
  readonly details: Guarded<typeof detailsMethods>;
  readonly audit: Guarded<typeof auditMethods>;
  /** For logins, and for clients that are turned away before they make a call. */
  readonly recorder: Pick<Recorder, 'record'>;
};
