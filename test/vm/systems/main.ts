// Boots a complete system for interactive use: `node dist/test/vm/systems/main.js boot NAME [SYSTEM] [--files FOLDER]
// [--kernel "PARAMETER …"]` runs it until it is interrupted. `… run NAME SCRIPT` runs a shell script in it as root.
import { existsSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { bootEmulated, consolePath, usePort } from './emulated.ts';
import { obtainSystem, SYSTEMS, type SystemName, whyNoSystems } from './system.ts';

const SCRIPT_TIMEOUT_MS = 60 * 60_000;

const isSystemName = (name: string): name is SystemName => Object.hasOwn(SYSTEMS, name);

function refuse(sentence: string): never {
  console.error(sentence);
  process.exit(2);
}

async function boot(name: string, systemName: string, values: { files?: string; kernel?: string }) {
  const reason = whyNoSystems();
  if (reason !== undefined) refuse(`no machine can be booted here: ${reason}`);
  if (!isSystemName(systemName)) {
    refuse(`there is no system ${systemName}, only ${Object.keys(SYSTEMS).join(', ')}`);
  }
  // The exit of this process stops the machine.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => process.exit(0));
  await bootEmulated({
    name,
    number: 1,
    system: obtainSystem(systemName),
    ...(values.files === undefined ? {} : { files: values.files }),
    ...(values.kernel === undefined ? {} : { kernelParameters: values.kernel.split(' ') }),
  });
  console.log(`${name} is ready for scripts; its console output is in ${consolePath(name)}`);
}

async function run(name: string, script: string): Promise<void> {
  if (!existsSync(consolePath(name))) refuse(`no machine ${name} runs here; start one with: boot ${name}`);
  const { exitCode, output } = await usePort(name, (port) => port.run(script, SCRIPT_TIMEOUT_MS));
  process.stdout.write(output);
  process.exitCode = exitCode;
}

const { positionals, values } = parseArgs({
  allowPositionals: true,
  options: { files: { type: 'string' }, kernel: { type: 'string' } },
});
const [verb, name, word] = positionals;
if (verb === 'boot' && name !== undefined) await boot(name, word ?? 'bookworm', values);
else if (verb === 'run' && name !== undefined && word !== undefined) await run(name, word);
else refuse('usage: boot NAME [SYSTEM] [--files FOLDER] [--kernel "PARAMETER …"], or run NAME SCRIPT');
