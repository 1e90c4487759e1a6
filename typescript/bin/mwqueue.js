#!/usr/bin/env node
// The tasks' modules can keep connections open, so the process exits explicitly.
require("../dist/cli.js").main(process.argv.slice(2)).then((code) => process.exit(code));
