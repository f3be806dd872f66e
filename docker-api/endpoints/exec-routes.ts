import { parseDetachKeys } from '../../lib/containers/detach-keys.ts';
import {
  exitCodeOfError,
  failedPrecondition,
  invalidArgument,
  notFound,
  SkepError,
} from '../../lib/errors.ts';
import type { Call } from '../../proto/method.ts';
import { outputPart, outputType } from '../containers/log-frames.ts';
import { consoleSize } from '../containers/rows.ts';
import type { Answer, DockerRequest, NodeCalls, Route } from '../endpoint.ts';
import { refusalText } from '../refusal-text.ts';
import type { Exec } from '../server/exec-table.ts';
import { imageOf } from './container-list.ts';
import { containerOf } from './container-routes.ts';
import { joinStream } from './joined-stream.ts';

/** A shell's exit code for a program that did not start. */
const NOT_STARTED = 126;

async function create(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const body = await request.body();
  const { id, name, state, startedAtMs = 0, spec, imageId } = await containerOf(request, node);
  const argv = body.texts('Cmd');
  if (argv.length === 0) throw invalidArgument('No exec command specified');
  if (state !== 'running') {
    throw failedPrecondition(`container ${name} is ${state === 'paused' ? 'paused' : 'not running'}`);
  }
  const size = consoleSize(body);
  const header = {
    reference: id,
    argv,
    env: body.texts('Env'),
    workdir: body.text('WorkingDir'),
    user: body.text('User'),
    tty: body.flag('Tty'),
    stdin: body.flag('AttachStdin'),
    privileged: body.flag('Privileged'),
    detach: false,
    ...(size === undefined ? {} : { size }),
  };
  const keys = body.text('DetachKeys');
  // Reject invalid keys now, rather than when the exec starts.
  parseDetachKeys(keys || undefined);
  const outputs = [
    ...(body.flag('AttachStdout') ? ['stdout'] : []),
    ...(body.flag('AttachStderr') ? ['stderr'] : []),
  ];
  const defaultUser = spec.container.user ?? (await imageOf(imageId, request, node))?.config.user ?? '';
  const exec = node.sessions.execs.add(header, {
    caller: request.call.caller,
    user: header.user || defaultUser,
    detachKeys: keys || undefined,
    outputs,
    runStartedAtMs: startedAtMs,
  });
  return { kind: 'json', status: 201, value: { Id: exec.id } };
}

interface Run {
  readonly exec: Exec;
  /** True if output is sent without the frame headers that distinguish stdout from stderr. */
  readonly isPlain: boolean;
  readonly call: Call;
  readonly onOpen: () => void;
}

/** Runs the program until it exits, and stores the exit code. Throws if the program cannot start. */
async function* run(
  { exec, isPlain, call, onOpen }: Run,
  { containers }: NodeCalls,
  input: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  const { header, detachKeys } = exec;
  try {
    yield* joinStream(
      {
        header: { exec: { ...header, id: exec.id } },
        open: containers.exec,
        call,
        isTerminal: header.tty,
        isPlain,
        stdin: header.stdin,
        outputs: exec.outputs,
        detachKeys: parseDetachKeys(detachKeys),
        onOpen: (resize, pid) => {
          exec.resize = resize;
          exec.pid = pid;
          onOpen();
        },
        onExit: (exitCode) => {
          exec.exitCode = exitCode;
        },
      },
      input,
    );
  } catch (thrown) {
    exec.exitCode ??= exitCodeOfError(thrown) ?? NOT_STARTED;
    throw thrown;
  } finally {
    exec.state = 'ended';
    exec.resize = null;
  }
}

async function* noInput(): AsyncGenerator<Uint8Array> {}

/** Resolves once the detached program runs. */
function runDetached(exec: Exec, node: NodeCalls, call: Call): Promise<void> {
  return new Promise((resolve, reject) => {
    // The program continues after the request.
    const detachedCall = { ...call, signal: new AbortController().signal };
    const drain = async () => {
      for await (const _ of run(
        { exec, isPlain: true, call: detachedCall, onOpen: resolve },
        node,
        noInput(),
      )) {
        // The output is discarded.
      }
    };
    drain().then(resolve, reject);
  });
}

/** Once the HTTP headers are sent, an error is written to the output, as in Docker. */
function errorOutput(thrown: unknown, isPlain: boolean): Uint8Array {
  return outputPart(isPlain, 'stdout', Buffer.from(`${refusalText(thrown)}\r\n`));
}

async function start(request: DockerRequest, node: NodeCalls): Promise<Answer> {
  const { parameters, call, version } = request;
  const body = await request.body();
  const exec = node.sessions.execs.get(parameters.id ?? '', call.caller);
  // The start request decides the output format, whether or not the program has a terminal.
  const isPlain = body.flag('Tty');
  const contentType = outputType(isPlain, version);
  const refuseRepetition = (): Answer => {
    const error = new SkepError('CONFLICT', `exec command ${exec.id} has already run`, {
      help: 'create a new one',
    });
    if (body.flag('Detach')) throw error;
    // `compose watch` starts each of its commands twice, and fails unless the second status is 200.
    async function* talk(): AsyncGenerator<Uint8Array> {
      yield errorOutput(error, isPlain);
    }
    return { kind: 'connection', contentType, talk };
  };
  if (exec.state !== 'created') return refuseRepetition();
  const { name, state, startedAtMs } = await node.containers.inspect(
    { reference: exec.header.reference, size: false },
    call,
  );
  if (state !== 'running') throw new SkepError('CONFLICT', `container ${name} is not running`);
  if (startedAtMs !== exec.runStartedAtMs)
    throw notFound(`No such exec instance: ${exec.id}`, {
      help: `container ${name} was restarted since it was created`,
    });
  // Another request may have started it during the inspection.
  if (exec.state !== 'created') return refuseRepetition();
  exec.state = 'running';
  if (body.flag('Detach')) {
    await runDetached(exec, node, call);
    return { kind: 'empty', status: 200 };
  }
  async function* talk(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
    try {
      yield* run({ exec, isPlain, call, onOpen: () => undefined }, node, input);
    } catch (thrown) {
      yield errorOutput(thrown, isPlain);
    }
  }
  return { kind: 'connection', contentType, talk };
}

async function inspect({ parameters, call }: DockerRequest, { sessions }: NodeCalls): Promise<Answer> {
  const { id, header, user, outputs, state, exitCode, pid } = sessions.execs.get(
    parameters.id ?? '',
    call.caller,
  );
  const [entrypoint = '', ...rest] = header.argv;
  const value = {
    ID: id,
    Running: state === 'running',
    ExitCode: exitCode,
    ProcessConfig: {
      tty: header.tty,
      entrypoint,
      arguments: rest,
      privileged: header.privileged,
      ...(user === '' ? {} : { user }),
    },
    OpenStdin: header.stdin,
    OpenStdout: outputs.includes('stdout'),
    OpenStderr: outputs.includes('stderr'),
    CanRemove: false,
    ContainerID: header.reference,
    DetachKeys: '',
    Pid: pid,
  };
  return { kind: 'json', value };
}

async function resize({ parameters, query, call }: DockerRequest, { sessions }: NodeCalls): Promise<Answer> {
  const exec = sessions.execs.get(parameters.id ?? '', call.caller);
  if (exec.resize === null) throw new SkepError('CONFLICT', `exec command ${exec.id} is not running`);
  exec.resize({ columns: query.number('w') ?? 0, rows: query.number('h') ?? 0 });
  return { kind: 'empty', status: 200 };
}

export const EXEC_ROUTES: readonly Route[] = [
  { method: 'POST', path: '/containers/{id}/exec', answer: create },
  { method: 'POST', path: '/exec/{id}/start', answer: start },
  { method: 'GET', path: '/exec/{id}/json', answer: inspect },
  { method: 'POST', path: '/exec/{id}/resize', answer: resize },
];
