# Read by the launchers and the set-up: ends them when there is no Node to run anything with.
if ! command -v node >/dev/null; then
  echo "Skep needs Node.js 26 or newer, and there is no node in PATH ($PATH). For Debian: https://github.com/nodesource/distributions, for others: https://nodejs.org/en/download" >&2
  exit 127
fi
