#!/bin/sh
# Checks the JavaScript of the node's page: its types, which are in comments, by TypeScript, and the rest by eslint.
set -eu
cd "$(dirname "$0")/../.."
tools=$(sh tests/browser/tools.sh "$PWD/build/npm")
node "$tools/typescript/bin/tsc" -p tests/browser/tsconfig.json
cp tests/browser/eslint.config.js build/npm/ # it looks for its rules beside itself
node "$tools/eslint/bin/eslint.js" -c build/npm/eslint.config.js node/src/services/dashboard/page
