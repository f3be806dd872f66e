import type { NetworkState, PeerItem } from '../../../lib/domain/assignment.ts';
import {
  type EncryptionStage,
  encryptionStageOf,
  innerAddress,
} from '../../../lib/network/node-encryption.ts';

/** Returns the stage of encryption that the managers ask of this node. */
export function encryptionStage({ peers }: NetworkState, nodeId: string): EncryptionStage {
  return encryptionStageOf(peers.find(({ id }) => id === nodeId)?.encryptionStage);
}

/** Returns the source addresses with which a peer may send packets of the overlay. */
export function acceptedSenders(peer: PeerItem, stage: EncryptionStage): readonly string[] {
  return [
    ...(stage === 'required' ? [] : [peer.dataPathAddress]),
    ...(stage === 'off' ? [] : [innerAddress(peer.routerAddress)]),
  ];
}
