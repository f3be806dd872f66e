#!/bin/sh
# Bundles the dashboard for browsers. The main file contains the map, which is shown first. The other views and the terminal
# are separate files, which the page loads when they are needed.
set -eu
cd "$(dirname "$0")/.."
mkdir -p dist/dashboard
# Remove the files of earlier builds, whose names contain a hash of their content.
rm -f dist/dashboard/chunk-*.js dist/dashboard/terminal-*.js dist/dashboard/all-views-*.js dist/dashboard/pasted-stack-*.js
node_modules/.bin/esbuild page=dashboard/page/app.tsx page=dashboard/page/style/page.css --bundle --splitting --minify \
  --legal-comments=none --format=esm --target=es2022 --jsx=automatic --jsx-import-source=preact \
  --chunk-names='[name]-[hash]' --outdir=dist/dashboard --log-level=warning
cp dashboard/page/index.html dashboard/page/icon.svg dist/dashboard/
for module in preact @xterm/xterm yaml re2js @noble/hashes; do
  cat node_modules/$module/LICENSE
done >dist/dashboard/licenses.txt
