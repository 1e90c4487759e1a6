#!/usr/bin/env node
require("./library.js"); // It reports a clone that is not compiled.

// The tasks' modules can keep connections open, so the process exits explicitly.
require("../dist/cli.js").main(process.argv.slice(2)).then((code) => process.exit(code));
