// In a clone, builds the command line if it is missing or outdated. Packages do not contain the script.
const script = `${__dirname}/../scripts/build-client.sh`;
if (require('node:fs').existsSync(script)) {
  const { SKEP_EXTRA_CA_CERTS: certificates } = process.env;
  const { status } = require('node:child_process').spawnSync('sh', [script], {
    // Standard input and output belong to the command.
    stdio: ['ignore', 2, 2],
    env: { ...process.env, ...(certificates === undefined ? {} : { NODE_EXTRA_CA_CERTS: certificates }) },
  });
  if (status !== 0) {
    process.stderr.write('Error: cannot build the command line of this clone, for the reason above\n');
    process.exit(1);
  }
}
