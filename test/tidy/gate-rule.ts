import { importsOf } from './imports.ts';
import type { SourceFile } from './repository.ts';
import { isUnder, PRODUCT_FOLDERS, type Problem, problem, type Rule, typescriptOf } from './rule.ts';

/** The files that identify a caller and make a `Call`. */
export const ENTRANCES: readonly string[] = [
  'daemon/entrances/skep-socket.ts',
  'daemon/entrances/token-callers.ts',
  'docker-api/server/docker-server.ts',
  'dashboard/server/page-calls.ts',
  'dashboard/server/login-tokens.ts',
  // Webhooks.
  'dashboard/server/tls-server.ts',
  'daemon/cluster/cluster-port.ts',
  'agent/swarm/tunnel/serve-tunnels.ts',
  'manager/raft/member/inbox.ts',
];
const GATE = 'proto/gate.ts';
const TRANSPORTS: readonly string[] = ['proto/rpc.ts', 'proto/local/local-server.ts'];
/** Code that talks to callers, and may only get guarded handlers. */
const OUTSIDE_THE_GATE = [...ENTRANCES, 'daemon/entrances/', 'docker-api/', 'dashboard/'];
const UNGUARDED_HANDLERS = ['agent/handlers/', 'manager/calls/', 'daemon/calls/'];

const CALL_MAKERS = new Set(['createCall', 'admit']);
const GATE_TYPES = new Set(['Call', 'Guarded', 'GuardedNode', 'GuardedCluster']);

function problemsOfWords(file: SourceFile): readonly Problem[] {
  const isEntrance = ENTRANCES.includes(file.path);
  const maySpeakToCallers = isEntrance || TRANSPORTS.includes(file.path);
  return file.code.flatMap(({ kind, text, line }, at) => {
    if (kind !== 'word') return [];
    const [before, next] = [file.code[at - 1]?.text, file.code[at + 1]?.text];
    if (CALL_MAKERS.has(text) && next === '(' && before !== '.' && !isEntrance)
      return [problem(file, line, `uses ${text}, but is not an entrance`)];
    const isServer = text === 'createLocalServer' || (text === 'addService' && before === '.');
    if (isServer && !maySpeakToCallers) return [problem(file, line, 'serves calls, but is not an entrance')];
    if (before === 'as' && GATE_TYPES.has(text)) return [problem(file, line, `pretends to have a ${text}`)];
    if (text === 'call' && next === ',' && file.code[at + 2]?.text === 'caller' && before?.endsWith('.'))
      return [problem(file, line, 'changes the caller of a call')];
    if (text === 'answerControl' && isUnder(file.path, OUTSIDE_THE_GATE))
      return [problem(file, line, 'calls the manager around the gate')];
    return [];
  });
}

function problemsOfImports(file: SourceFile): readonly Problem[] {
  return importsOf(file).flatMap(({ target = '', line }) => {
    const statement =
      file.lines
        .slice(0, line)
        .join('\n')
        .split(/^import /m)
        .at(-1) ?? '';
    if (target === 'proto/rpc.ts' && /\bserve\b/.test(statement) && !TRANSPORTS.includes(file.path)) {
      const isAdmitted = ENTRANCES.includes(file.path) && file.code.some(({ text }) => text === 'admit');
      return isAdmitted ? [] : [problem(file, line, 'serves calls that no entrance has admitted')];
    }
    const isUnguarded = isUnder(target, UNGUARDED_HANDLERS) && !statement.startsWith('type ');
    return isUnguarded && isUnder(file.path, OUTSIDE_THE_GATE)
      ? [problem(file, line, `imports the unguarded handlers of ${target}`)]
      : [];
  });
}

/** Finds ways around the gate that the types of proto/gate.ts cannot prevent. */
export const gateRule: Rule = (files) =>
  typescriptOf(files)
    .filter((file) => isUnder(file.path, PRODUCT_FOLDERS) && file.path !== GATE)
    .flatMap((file) => [...problemsOfWords(file), ...problemsOfImports(file)]);
