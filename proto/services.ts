/** A table of methods for each service of the .proto files. */
export {
  certificateAuthorityMethods,
  containersMethods as containerMethods,
  controlMethods,
  dispatcherMethods,
  holdingsMethods,
  imageBrokerMethods,
  imagesMethods as imageMethods,
  localMethods,
  logBrokerMethods,
  managersMethods,
  networkBrokerMethods,
  nodeNetworksMethods,
  raftMethods,
  volumeBrokerMethods,
  volumeCopiesMethods,
  volumeMovesMethods,
} from './generated/services.ts';
