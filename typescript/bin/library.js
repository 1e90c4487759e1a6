// The package's entry point in Node.js. It is committed, so that it can report an uncompiled clone:
// unlike npm, pnpm does not run prepare.js when it adds a folder.

// Node.js checks a program's named imports before it runs this file. Without dist, it finds the names only here.
exports.ApiError = undefined;
exports.beforeSubmit = undefined;
exports.CancelledError = undefined;
exports.Client = undefined;
exports.ConfigError = undefined;
exports.declareTask = undefined;
exports.defineTask = undefined;
exports.JobAbortedError = undefined;
exports.middleware = undefined;
exports.Outbox = undefined;
exports.PermanentError = undefined;
exports.ReceiveTimeoutError = undefined;
exports.Snooze = undefined;
exports.StepError = undefined;
exports.TaskError = undefined;
exports.UnavailableError = undefined;
exports.Worker = undefined;

try {
  module.exports = require("../dist/index.js");
} catch (cause) {
  if (cause.code !== "MODULE_NOT_FOUND") throw cause;
  const remedy = 'run "npm install" in the folder "typescript" of your clone, and then add the package again';
  throw new Error(`mwqueue is not compiled: ${remedy}`, { cause });
}
