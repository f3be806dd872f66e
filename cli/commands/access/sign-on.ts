import type { SignOnSummary } from '../../../proto/messages.ts';
import type { Context } from '../../context.ts';
import { booleanFlag, type Flags, listFlag, textFlag } from '../../flag-values.ts';
import { type SkepCommand, UsageError } from '../../usage.ts';
import { readNamedFile, readPasswordInput } from '../../user-file.ts';
import { actOnEach } from '../each.ts';
import { addListOption } from '../options.ts';

/** The leader asks the provider first. */
const SET_TIMEOUT_MS = 60_000;

async function readClientSecret({ terminal }: Context, flags: Flags): Promise<string> {
  const file = textFlag(flags, 'clientSecretFile');
  const isPublic = booleanFlag(flags, 'publicClient') === true;
  if (isPublic === (file !== undefined))
    throw new UsageError('a sign-on needs either --client-secret-file or --public-client');
  if (file === undefined) return '';
  const readInput = () =>
    terminal.inputIsTerminal ? terminal.readSecret('Client secret: ') : readPasswordInput(terminal);
  const secret = (await (file === '-' ? readInput() : readNamedFile(file, 'client secret'))).trim();
  if (secret === '')
    throw new UsageError('the client secret is empty', 'for a client without one, use --public-client');
  return secret;
}

async function set(context: Context, flags: Flags): Promise<void> {
  const text = (name: string) => textFlag(flags, name) ?? '';
  if (text('issuer') === '' || text('clientId') === '')
    throw new UsageError('a sign-on needs --issuer and --client-id');
  const caFile = textFlag(flags, 'caFile');
  const caPem = caFile === undefined ? '' : await readNamedFile(caFile, 'CA file');
  if (caFile !== undefined && caPem === '') throw new UsageError(`the CA file ${caFile} is empty`);
  const spec = {
    issuer: text('issuer'),
    clientId: text('clientId'),
    clientSecret: await readClientSecret(context, flags),
    scopes: listFlag(flags, 'scopes').flatMap((words) => words.split(/[\s,]+/).filter(Boolean)),
    groupsClaim: text('groupsClaim'),
    dashboardUrl: text('dashboardUrl'),
    caPem,
  };
  const { returnUrl } = await context.control().setSignOn({ spec }, { timeoutMs: SET_TIMEOUT_MS });
  context.terminal.writeOut(`${returnUrl}\n`);
  context.terminal.writeError(
    'Allow this return address at the provider. Give groups a role with skep grant add group:NAME ROLE.\n',
  );
}

function formatSignOn({ spec, hasClientSecret, returnUrl }: SignOnSummary): string {
  const fields = {
    Issuer: spec.issuer,
    ClientID: spec.clientId,
    HasClientSecret: hasClientSecret,
    Scopes: spec.scopes,
    GroupsClaim: spec.groupsClaim,
    ReturnURL: returnUrl,
    CA: spec.caPem,
  };
  return `${JSON.stringify(fields, undefined, 4)}\n`;
}

export function addSignOn(program: SkepCommand, context: Context): void {
  const parent = program.command('sso').description('Let people sign on with OpenID Connect');
  const setCommand = parent
    .command('set')
    .description('Replace the settings of the provider, and print the return address')
    .option('--issuer <url>', 'Address of the provider (required)')
    .option('--client-id <id>', 'Name of the swarm at the provider (required)')
    .option('--client-secret-file <file>', 'File with the secret of the client, or - for standard input')
    .option('--public-client', 'The client has no secret')
    .option('--groups-claim <name>', 'Claim with the groups of a person (default groups)')
    .option('--dashboard-url <url>', 'Where browsers open the dashboard (default its domain)')
    .option(
      '--ca-file <file>',
      'Root certificates of the provider, if no public authority has signed its own',
    );
  addListOption(
    setCommand,
    '--scopes <scopes>',
    'Scopes beside openid, separated by commas (default profile,email)',
  );
  setCommand.action((flags: Flags) => set(context, flags));
  parent
    .command('inspect')
    .description('Show the settings, without the secret')
    .action(async () => context.terminal.writeOut(formatSignOn(await context.control().getSignOn({}))));
  const logout = parent
    .command('logout')
    .description('End all sessions and logins of a person who has signed on');
  actOnEach(logout.argument('<name...>'), context, (reference) => context.control().endSignOn({ reference }));
  parent
    .command('rm')
    .alias('remove')
    .description('Remove the provider, and log out all who have signed on')
    .action(async () => void (await context.control().removeSignOn({})));
}
