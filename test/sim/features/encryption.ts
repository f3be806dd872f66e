import { encryptionStage } from '../../../agent/network/core/underlay.ts';
import { stageOfSwarm } from '../../../lib/cluster/encryption-progress.ts';
import type { NetworkState } from '../../../lib/domain/assignment.ts';
import type { NodeDescription } from '../../../lib/domain/objects.ts';
import { SkepError } from '../../../lib/errors.ts';
import { type EncryptionStage, sendsEncrypted } from '../../../lib/network/node-encryption.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import type { Inputs } from '../cluster/inputs.ts';
import { type ManagerMachine, requireLeading } from '../cluster/manager.ts';
import { createProcess } from '../world/schedule.ts';

/** The user often changes the setting again before the nodes have followed it. */
const MAX_PAUSE_MS = 1_500;
const MAX_APPLY_MS = 200;
const KEYS = [{ publicKey: 'key', port: 4790 }];

/** The kernels of the nodes, a firewall between two of them, and a user who switches encryption on and off. */
export interface SimulatedEncryption {
  describe(name: string): Pick<NodeDescription, 'encryption' | 'encryptionKeys'>;
  /** Applies the node's stage after a delay, unless its agent ends before. */
  apply(name: string, state: NetworkState, onChange: () => void): void;
  /** Stops the user, and opens the firewall. */
  rest(): void;
  /** Returns why the nodes have not followed the setting yet. */
  unfinished(): string | undefined;
  counts(): Readonly<Record<string, number>>;
}

interface Kernel {
  stage: EncryptionStage;
  wanted: EncryptionStage;
  /** True from the moment at which the node counts as down until it has caught up. */
  isLeftBehind: boolean;
  onChange: () => void;
}

interface State {
  readonly inputs: Inputs;
  readonly kernels: ReadonlyMap<string, Kernel>;
  /** The two nodes between which no handshake passes; empty without a firewall. */
  blocked: readonly string[];
  stage: EncryptionStage;
  isWanted: boolean;
  isResting: boolean;
  index: number;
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
    if (status === 'down') kernel.isLeftBehind = true;
    else if (status === 'ready' && kernel.stage === stage && kernel.wanted === stage)
      kernel.isLeftBehind = false;
  }
  const isCutOff = blocked.length > 0 && blocked.every((name) => kernels.get(name)?.isLeftBehind === false);
  if (isCutOff && before === 'accepted' && stage === 'used')
    inputs.fail(new Error(`encryption: it is used although ${blocked.join(' and ')} have no handshake`));
}

function startUser(state: State, managers: () => readonly ManagerMachine[]): void {
  const { inputs } = state;
  const process = createProcess('switch');
  const act = async (): Promise<void> => {
    const manager = managers().find(({ running }) => running?.leading !== undefined);
    if (manager === undefined || state.isResting) return;
    await inputs.rpc.unary({ name: 'user', process }, manager, async () => {
      const { api } = requireLeading(manager);
      const { version, spec } = await api.getCluster();
      const unchanged = { rotateWorkerToken: false, rotateManagerToken: false, rotateUnlockKey: false };
      return api.updateCluster({ ...unchanged, version, spec: { ...spec, encrypt: spec.encrypt !== true } });
    });
  };
  const scheduleNext = (): void => {
    const pauseMs = inputs.chance.fraction() * MAX_PAUSE_MS * inputs.scale.userPause;
    inputs.schedule.after(process, pauseMs, 'user switches encryption', async () => {
      await act().catch((thrown: unknown) => {
        if (!(thrown instanceof SkepError) || thrown.code === 'INTERNAL') inputs.fail(thrown as Error);
      });
      if (!state.isResting) scheduleNext();
    });
  };
  scheduleNext();
}

export function startEncryption(
  inputs: Inputs,
  names: readonly string[],
  managers: () => readonly ManagerMachine[],
): SimulatedEncryption {
  const newKernel = (): Kernel => ({
    stage: 'off',
    wanted: 'off',
    isLeftBehind: false,
    onChange: () => undefined,
  });
  const state: State = {
    inputs,
    kernels: new Map(names.map((name) => [name, newKernel()])),
    blocked: inputs.chance.happens(0.25) ? names.slice(-2) : [],
    ...{ stage: 'off', isWanted: false, isResting: false, index: 0 },
    counts: { 'stages up': 0, 'stages down': 0, 'turns half-way': 0 },
  };
  const kernelOf = (name: string) => state.kernels.get(name) as Kernel;
  inputs.watchers.push((view, _changes, index) => {
    if (index > state.index) noteEntry(state, view);
    state.index = Math.max(state.index, index);
  });
  startUser(state, managers);
  return {
    describe(name) {
      const { stage } = kernelOf(name);
      const unreachedNodeIds = state.blocked.includes(name) ? state.blocked.filter((id) => id !== name) : [];
      return { encryptionKeys: KEYS, ...(stage !== 'off' && { encryption: { stage, unreachedNodeIds } }) };
    },
    apply(name, networkState, onChange) {
      const kernel = Object.assign(kernelOf(name), { wanted: encryptionStage(networkState, name), onChange });
      if (kernel.wanted === kernel.stage) return;
      inputs.clock.schedule(inputs.chance.below(MAX_APPLY_MS), () => {
        kernel.stage = kernel.wanted;
        checkKernels(state);
        onChange();
      });
    },
    rest() {
      const { blocked } = state;
      Object.assign(state, { isResting: true, blocked: [] });
      for (const name of blocked) kernelOf(name).onChange();
    },
    unfinished() {
      const last = state.isWanted ? 'required' : 'off';
      const late = names.find((name) => kernelOf(name).stage !== last);
      return late && `encryption: ${late} has not reached the stage ${last}`;
    },
    counts: () => state.counts,
  };
}
