import { addReleases, addUpdates } from '../../../cli/commands/service/update.ts';
import type { Context, Terminal } from '../../../cli/context.ts';
import { SkepCommand } from '../../../cli/usage.ts';
import { hasCode, SkepError } from '../../../lib/errors.ts';
import { accountControl } from '../../../manager/access/account-control.ts';
import { createRootControl } from '../../../manager/ca/rotate-root.ts';
import { controlHandlers } from '../../../manager/calls/control-handlers.ts';
import { addressControl } from '../../../manager/operations/addresses/address-control.ts';
import { alertControl } from '../../../manager/operations/alerts/alert-control.ts';
import { certificateControl } from '../../../manager/operations/certificates/certificate-control.ts';
import { repositoryControl } from '../../../manager/operations/repositories/repository-control.ts';
import { volumeCalls } from '../../../manager/operations/volumes/volume-calls.ts';
import type { StoreView } from '../../../manager/store/store.ts';
import { pause } from '../../../platform/system-clock.ts';
import type { Codec } from '../../../proto/codec.ts';
import { guard } from '../../../proto/gate.ts';
import type { Caller } from '../../../proto/messages.ts';
import type { Call, Handlers } from '../../../proto/method.ts';
import { controlMethods } from '../../../proto/services.ts';
import { ADMINISTRATOR, callBy } from '../../samples/call.ts';
import type { NodeMachine } from '../node/machine.ts';
import { leader } from './cluster.ts';
import type { ManagerMachine, RunningManager } from './manager.ts';
import { requireLeading } from './manager.ts';
import { USER } from './shell.ts';
import type { World } from './world.ts';
import { members } from './world.ts';

/* Runs the code of `skep` against the gate and the handlers of the leader, so that users get the real verdicts. */

/** After this time, the user presses Ctrl-C. */
const PATIENCE_MS = 25_000;
const LEADER_WAIT_MS = 10_000;
const LEADER_POLL_MS = 500;
const LOST_CALL: readonly string[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED'];

type ControlHandlers = Handlers<typeof controlMethods>;

export interface CommandResult {
  isSuccess: boolean;
  error: SkepError | undefined;
  output: string;
  /** Whether a call got no answer, so that it may or may not have had its effect. */
  hasLostCall: boolean;
  /** The index of the log when the last call began. */
  lastIndex: number;
  /** The nodes that were ready all the while. */
  readyNodes: readonly NodeMachine[];
}

const HANDLERS = new WeakMap<RunningManager, ControlHandlers>();

/** Connects the handlers like daemon/cluster/manager-role.ts. */
function handlersAt(
  { inputs }: World,
  manager: ManagerMachine,
  { api, store }: RunningManager,
): ControlHandlers {
  const { clock, random, log } = inputs;
  const leading = () => requireLeading(manager);
  const parts = { store, leading, clock, nowMs: clock.nowMs, random, log };
  const handlers = controlHandlers({
    api,
    store,
    root: createRootControl(parts),
    accounts: accountControl(parts),
    volumes: volumeCalls(parts),
    certificates: certificateControl(parts),
    repositories: repositoryControl(parts),
    addresses: addressControl({ ...parts, runProvider: async () => noStream() }),
    alerts: alertControl({ ...parts, send: async () => noStream() }),
    logBroker: () => leading().logBroker,
    dispatcher: () => leading().dispatcher,
    resolve: async (reference) => ({ kind: 'digest', reference, digest: reference.split('@')[1] ?? '' }),
  });
  return guard(controlMethods, handlers);
}

/** Commands poll when they cannot watch, and do without logs. */
function noStream(): never {
  throw new SkepError('UNAVAILABLE', 'this connection is not simulated');
}

/** Models manager/calls/to-leader.ts. */
async function callLeader(
  world: World,
  caller: Caller,
  name: keyof ControlHandlers,
  request: unknown,
): Promise<unknown> {
  const { rpc, clock } = world.inputs;
  const codec: Codec<unknown> = controlMethods[name].request;
  for (let waitedMs = 0; waitedMs < LEADER_WAIT_MS; waitedMs += LEADER_POLL_MS) {
    const manager = leader(world);
    const running = manager?.running;
    try {
      if (manager !== undefined && running !== undefined) {
        return await rpc.unary({ name: USER, process: world.shell.process }, manager, async () => {
          await running.member?.readIndex();
          const handlers = HANDLERS.get(running) ?? handlersAt(world, manager, running);
          HANDLERS.set(running, handlers);
          return (handlers[name] as (request: unknown, call: Call) => unknown)(
            codec.decode(codec.encode(request)),
            callBy(caller),
          );
        });
      }
    } catch (thrown) {
      if (!hasCode(thrown, 'NOT_LEADER')) throw thrown;
    }
    await pause(clock, LEADER_POLL_MS);
  }
  throw new SkepError('UNAVAILABLE', 'the managers have no leader');
}

function contextOf(world: World, caller: Caller, result: CommandResult): Context {
  const { clock, log } = world.inputs;
  const write = (text: string): void => {
    result.output += text;
    log('debug', `> ${text.trimEnd()}`);
  };
  const unary = (name: string) => (request: unknown) => {
    result.lastIndex = world.view?.index ?? 0;
    return callLeader(world, caller, name as keyof ControlHandlers, request).catch((thrown: SkepError) => {
      result.hasLostCall ||= LOST_CALL.includes(thrown.code);
      throw thrown;
    });
  };
  const control = Object.fromEntries(
    Object.entries(controlMethods).map(([name, { kind }]) => [
      name,
      kind === 'unary' ? unary(name) : noStream,
    ]),
  );
  const terminal: Partial<Terminal> = {
    writeOut: write,
    writeError: write,
    nowMs: clock.nowMs,
    environment: {},
    onInterrupt: (callback) => clock.schedule(PATIENCE_MS, callback),
  };
  const exitWith = (code: number): void => {
    result.isSuccess = code === 0;
  };
  return { terminal, control: () => control, exitWith } as unknown as Context;
}

/** Calls `look` now and after each entry of the log, until `work` has ended. */
export async function whileWatching<Result>(
  world: World,
  look: (view: StoreView) => void,
  work: () => Promise<Result>,
): Promise<Result> {
  if (world.view !== undefined) look(world.view);
  return work().finally(world.entries.add(look));
}

/** `text` is the command for the log. */
export async function runClient(
  world: World,
  text: string,
  run: (context: Context) => Promise<unknown>,
  caller = ADMINISTRATOR,
): Promise<Readonly<CommandResult>> {
  const { log } = world.inputs;
  const result: CommandResult = {
    isSuccess: true,
    error: undefined,
    output: '',
    hasLostCall: false,
    lastIndex: 0,
    readyNodes: members(world),
  };
  const dropAbsent = ({ nodes }: StoreView): void => {
    result.readyNodes = result.readyNodes.filter(({ nodeId }) => nodes.get(nodeId)?.status.state === 'ready');
  };
  log('info', `$ ${text}`);
  try {
    await whileWatching(world, dropAbsent, () => run(contextOf(world, caller, result)));
  } catch (thrown) {
    if (!(thrown instanceof SkepError) || thrown.code === 'INTERNAL')
      throw new Error(`${text} fails`, { cause: thrown });
    result.isSuccess = false;
    result.error = thrown;
  }
  log('info', result.isSuccess ? `Done: ${text}` : `Failed: ${text}: ${result.error?.message}`);
  return result;
}

/** Runs one of the commands of `skep service` that change a service. */
export function skepService(
  world: World,
  words: readonly string[],
  caller = ADMINISTRATOR,
): Promise<CommandResult> {
  const run = (context: Context) => {
    const program = new SkepCommand('service').exitOverride();
    addUpdates(program, context);
    addReleases(program, context);
    return program.parseAsync(words, { from: 'user' });
  };
  return world.shell.whileBusy(() => runClient(world, `skep service ${words.join(' ')}`, run, caller));
}
