// Writes the descriptions of all commands for packages, from the command line's own definitions: main.js FOLDER.
// Creates man1/, man8/, and commands.tsv, the table for shell completion.
import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { wholeProgram } from '../../cli/program.ts';
import { describeCommands, joinSameCommands } from '../../cli/reference/commands-page.ts';
import { processTerminal } from '../../cli/terminal.ts';
import { daemonCommand } from '../../daemon/options/options.ts';
import { clientVersion } from '../../platform/project.ts';
import { completionTable } from './completion-table.ts';
import { commandPages, type ManPage, pageNameOf, programPage } from './man-page.ts';

const EXIT_CODES = [
  ['0', 'success'],
  ['1', 'error'],
  ['2', 'invalid usage'],
  ['130', 'interrupted with Ctrl-C'],
] as const;

const [folder] = process.argv.slice(2);
if (folder === undefined) {
  process.stderr.write('usage: main.js FOLDER\n');
  process.exit(2);
}

const program = await wholeProgram(processTerminal());
const commands = joinSameCommands(describeCommands(program));
const version = clientVersion();
const daemon = daemonCommand();

const pages: readonly ManPage[] = [
  ...commandPages(commands, version),
  programPage(
    {
      name: 'skep',
      section: 1,
      description: program.description(),
      flags: program.options,
      sections: [
        [
          'COMMANDS',
          commands.map(({ paths: [path = ''], description }) => [`${pageNameOf(path)}(1)`, description]),
        ],
        ['EXIT STATUS', EXIT_CODES],
        ['ENVIRONMENT', [['SKEP_HOST', 'The address of the daemon, as for --host']]],
      ],
    },
    version,
  ),
  programPage(
    {
      name: 'skepd',
      section: 8,
      description: daemon.description(),
      flags: daemon.options.map(({ flags, description, defaultValue, defaultValueDescription }) => {
        const defaultText = defaultValueDescription ?? (typeof defaultValue === 'string' ? defaultValue : '');
        return {
          flags,
          description: defaultText === '' ? description : `${description} (default ${defaultText})`,
        };
      }),
      sections: [
        [
          'FILES',
          [
            ['/etc/skep/skepd.conf', 'The options of skepd in skepd.service'],
            ['/var/lib/skep', 'Images, volumes, containers and the state of the swarm'],
            ['/run/skep', 'Sockets: skep.sock for skep, docker.sock for clients of Docker'],
          ],
        ],
      ],
    },
    version,
  ),
];

for (const { name, text } of pages) {
  const file = join(folder, `man${name.at(-1)}`, name);
  await mkdir(dirname(file), { recursive: true });
  await writeFile(file, text);
}
await writeFile(join(folder, 'commands.tsv'), completionTable(program));
