// Loaded before Skep itself: an older Node would stop at the first thing that it does not know, with a page of its own.
if (Number.parseInt(process.versions.node, 10) < 26) {
  process.stderr.write(
    `Skep needs Node.js 26 or newer, and this is ${process.version} (${process.execPath}). ` +
      'For Debian: https://github.com/nodesource/distributions, for others: https://nodejs.org/en/download\n',
  );
  process.exit(1);
}
