#!/usr/bin/env bash
# Times the lists of the console at the URL $1 in a browser. bench/run console -browser runs it.
set -euo pipefail
export CONSOLE_AT=$1 CONSOLE_MODULES=${TRINE_TEST_CACHE:-/tmp/trine-test-cache}/console
CONSOLE_BROWSER=$(command -v chromium-headless-shell || command -v chromium) exec node bench/console.mjs
