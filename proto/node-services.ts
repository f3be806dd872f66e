import type {
  containerMethods,
  controlMethods,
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
