import { type ChildProcess, spawn } from 'node:child_process';

/** Repeatedly connects to the socket until its input ends, and prints each new result once. */
const TRIER = `
const { connect } = require('node:net');
const seen = new Set();
const say = (word) => { if (!seen.has(word)) console.log(word); seen.add(word); };
const go = () => {
  const socket = connect(process.argv[1]);
  socket.on('connect', () => { say('connected'); socket.destroy(); setImmediate(go); });
  socket.on('error', ({ code }) => { say(code); setImmediate(go); });
};
process.stdin.on('end', () => process.exit()).resume();
go();
`;
const NOBODY = 65_534;

export interface OtherUser {
  /** The different results so far: `connected` or an error code. */
  readonly outcomes: readonly string[];
  /** Ends the process. */
  leave(): Promise<void>;
}

/** Starts an unprivileged process with this group, which repeatedly connects to a socket. */
export function tryAsOtherUser(path: string, groupId = NOBODY): OtherUser {
  const child: ChildProcess = spawn(process.execPath, ['-e', TRIER, path], {
    uid: NOBODY,
    gid: groupId,
    cwd: '/',
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const outcomes: string[] = [];
  child.stdout?.on('data', (text: Buffer) => outcomes.push(...text.toString().trim().split('\n')));
  const ended = new Promise<void>((resolve) => child.once('exit', () => resolve()));
  return {
    outcomes,
    leave: () => {
      child.stdin?.end();
      return ended;
    },
  };
}
