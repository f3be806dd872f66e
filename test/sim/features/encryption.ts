import { encryptionStage } from '../../../agent/network/core/underlay.ts';
import { stageOfSwarm } from '../../../lib/cluster/encryption-progress.ts';
import { type EncryptionStage, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { Inputs } from '../cluster/inputs.ts';
import type { Feature, World } from '../cluster/world.ts';
import { members } from '../cluster/world.ts';
import type { NodeMachine } from '../node/machine.ts';

/** The user often changes the setting again before the nodes have followed it. */
const MEAN_PAUSE_MS = 750;
const MAX_APPLY_MS = 200;
const KEYS = [{ publicKey: 'key', port: 4790 }];

interface Kernel {
  stage: EncryptionStage;
  wanted: EncryptionStage;
  /** True from the moment at which the node counts as down until it has caught up. */
  isLeftBehind: boolean;
}

interface State {
  readonly inputs: Inputs;
  /** By the ID of the node. */
  readonly kernels: Map<string, Kernel>;
  /** The two nodes between which no handshake passes; empty without a firewall. */
  blocked: readonly string[];
  stage: EncryptionStage;
  isWanted: boolean;
  readonly counts: { 'stages up': number; 'stages down': number; 'turns half-way': number };
}

function drops(sender: EncryptionStage, receiver: EncryptionStage): boolean {
  return receiver === (sendsEncrypted(sender) ? 'off' : 'required');
}

function checkKernels({ inputs, kernels }: State): void {
  const connected = [...kernels].filter(([, { isLeftBehind }]) => !isLeftBehind);
  for (const [from, sender] of connected) {
    const [to, receiver] = connected.find(([, { stage }]) => drops(sender.stage, stage)) ?? [];
    if (receiver === undefined) continue;
    inputs.fail(
      new Error(`encryption: ${from} (${sender.stage}) sends what ${to} (${receiver.stage}) drops`),
    );
  }
}

function noteEntry(state: State, view: StoreView): void {
  const { inputs, kernels, blocked, counts, stage: before } = state;
  const [stage, isWanted] = [stageOfSwarm(view.cluster), view.cluster?.spec.encrypt === true];
  if (isWanted !== state.isWanted && before !== 'off' && before !== 'required') counts['turns half-way']++;
  // An entry may hold a step and, after it, a change of the setting.
  if (stage !== before && isWanted === state.isWanted) {
    const isUp = before === 'off' || stage === 'required' || (before === 'accepted' && stage === 'used');
    counts[isUp ? 'stages up' : 'stages down']++;
    if (isUp !== isWanted)
      inputs.fail(new Error(`encryption: the stage went from ${before} to ${stage} by itself`));
  }
  Object.assign(state, { stage, isWanted });
  for (const [name, kernel] of kernels) {
    const status = view.nodes.get(name)?.status.state;
    if (status === 'down' || status === undefined) kernel.isLeftBehind = true;
    else if (status === 'ready' && kernel.stage === stage && kernel.wanted === stage)
      kernel.isLeftBehind = false;
  }
  const isCutOff = blocked.length > 0 && blocked.every((name) => kernels.get(name)?.isLeftBehind === false);
  if (isCutOff && before === 'accepted' && stage === 'used')
    inputs.fail(new Error(`encryption: it is used although ${blocked.join(' and ')} have no handshake`));
}

function switchSetting({ shell }: World): Promise<boolean> {
  return shell.onLeader('swarm update --encrypt', async ({ api }) => {
    const { version, spec } = await api.getCluster();
    const unchanged = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
    return api.updateCluster({ ...unchanged, version, spec: { ...spec, encrypt: spec.encrypt !== true } });
  });
}

function describeSoon({ schedule }: World, { daemon }: NodeMachine): void {
  if (daemon !== undefined)
    schedule.after(daemon.process, 0, 'agent describes its node', () => daemon.parts?.session.describe());
}

/** The kernels of the nodes, a firewall between two of them, and a user who switches encryption on and off. */
export const ENCRYPTION: Feature = {
  name: 'encryption',
  isBrisk: true,
  join(world) {
    const { inputs, plan } = world;
    const state: State = {
      inputs,
      kernels: new Map(),
      blocked: inputs.chance.happens(0.25) ? plan.nodeNames.slice(-2) : [],
      stage: 'off',
      isWanted: false,
      counts: { 'stages up': 0, 'stages down': 0, 'turns half-way': 0 },
    };
    const kernelOf = ({ nodeId }: NodeMachine): Kernel => {
      const kernel = state.kernels.get(nodeId) ?? { stage: 'off', wanted: 'off', isLeftBehind: true };
      state.kernels.set(nodeId, kernel);
      return kernel;
    };
    return {
      users: [
        { commands: [[1, () => switchSetting(world)]], meanPauseMs: MEAN_PAUSE_MS * inputs.scale.userPause },
      ],
      describe(machine) {
        const { stage } = kernelOf(machine);
        const { blocked } = state;
        const unreachedNodeIds = blocked.includes(machine.nodeId)
          ? blocked.filter((id) => id !== machine.nodeId)
          : [];
        return { encryptionKeys: KEYS, ...(stage !== 'off' && { encryption: { stage, unreachedNodeIds } }) };
      },
      onNetwork(machine, networkState) {
        const kernel = kernelOf(machine);
        kernel.wanted = encryptionStage(networkState, machine.nodeId);
        if (kernel.wanted === kernel.stage) return;
        inputs.clock.schedule(inputs.chance.below(MAX_APPLY_MS), () => {
          kernel.stage = kernel.wanted;
          checkKernels(state);
          describeSoon(world, machine);
        });
      },
      onEntry: (view) => noteEntry(state, view),
      rest() {
        for (const machine of members(world))
          if (state.blocked.includes(machine.nodeId)) describeSoon(world, machine);
        state.blocked = [];
      },
      unfinished() {
        const last = state.isWanted ? 'required' : 'off';
        const late = members(world).find((machine) => kernelOf(machine).stage !== last);
        return late && `encryption: ${late.name} has not reached the stage ${last}`;
      },
      counts: () => state.counts,
    };
  },
};
