export interface ScriptResult {
  readonly exitCode: number;
  readonly output: string;
}

/** A complete system with systemd as its first process, in namespaces or in an emulator. */
export interface Machine {
  readonly name: string;
  /** Runs a shell script as root. */
  attempt(script: string): Promise<ScriptResult>;
  /** Reboots the system, and returns when it has started. */
  reboot(): Promise<void>;
  /** Stops the system immediately, like a power failure, and removes its files. */
  close(): Promise<void>;
}

/** Runs a script and returns its output. Throws if it fails. */
export async function runOn(machine: Machine, script: string): Promise<string> {
  const { exitCode, output } = await machine.attempt(script);
  if (exitCode !== 0) throw new Error(`${machine.name}: exit code ${exitCode} of\n${script}\n${output}`);
  return output;
}
