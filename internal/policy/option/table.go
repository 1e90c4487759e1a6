package option

import "github.com/mwqueue/mw/task"

// Table lists the options in the order in which they are shown and parsed. Do not modify it at run time.
var Table = []Option{{
	Name: "name", Type: Text, Example: "report",
	Help:  "name the task `NAME`, for listings and \"mw ps --name\"",
	Field: Field{"Name", Public}, Use: TopLevel | NoCron,
}, {
	Name: "env", Type: Pairs, Example: "MODE=fast",
	Help:  "set the environment variable `K=V`; K alone copies the value from this shell; repeatable",
	Field: Field{"Env", Private}, Use: Verbatim, Short: "e",
}, {
	Name: "secret", Type: Pairs, Example: "DB=db-password", Capability: "secrets",
	Help:  "put the secret `NAME` into the environment variable NAME; VAR=NAME chooses the variable; see \"mw secret\"; repeatable",
	Field: Field{"Secrets", RawText}, Use: TopLevel, Python: "secrets", parse: parseSecrets,
}, {
	Name: "optional-secret", Type: Pairs, Example: "PAGER=pager-url",
	Help: "like secret, but leave the variable unset if the secret `NAME` does not exist",
	Use:  TopLevel | NoFlag | NoPython | WorkflowOnly, parse: parseOptionalSecrets,
}, {
	Name: "label", Type: Pairs, Example: "tenant=acme",
	Help:  "attach the label `K=V`, for filters such as \"mw ps --label\"; repeatable; to select workers by their labels, use --on",
	Field: Field{"Labels", Public | RawText}, Use: TopLevel | Verbatim, Python: "labels", parse: parseLabels,
}, {
	Name: "dir", Type: Text, Example: "/srv",
	Help:  "use `DIR`, an absolute path on the worker, as the working directory (default: a scratch directory)",
	Field: Field{"Dir", Argument}, Use: Command, Python: "cwd", Unless: []string{"here"}, parse: parseDir,
}, {
	Name: "here", Type: Switch, Example: "true",
	Help: "use the current directory as the working directory; it must also exist on the worker",
	Use:  Custom | Local, Unless: []string{"dir"},
}, {
	Name: "stdin", Type: Text, Example: "hello", Capability: "stdin",
	Help:  "send stdin to the command; the limit is 256 KiB unless the cluster has a blob store",
	Field: Field{"Stdin", Private}, Use: Command | NoCron,
}, {
	Name: "handler", Type: Text, Example: "resize",
	Help:  "call the handler (a function or program) that workers registered as `NAME`, with a JSON argument",
	Field: Field{"Handler", Public}, Use: Custom | NoPython,
}, {
	Name: "queue", Type: Text, Example: "night", Default: task.DefaultQueue, Capability: "queue",
	Help:  "submit to the queue `NAME`; only workers that serve this queue run the task",
	Field: Field{"Queue", Public | Unsealed | RawText}, parse: parseQueue,
}, {
	Name: "priority", Type: Number, Example: "10", Default: "0",
	Help:  "set the priority to `N`, from -100 to 100; higher runs first: each point ranks the task as if it had been submitted one day earlier",
	Field: Field{"Priority", Public | Unsealed}, Use: Editable, parse: parsePriority,
}, {
	Name: "hold", Type: Switch, Example: "true", Capability: "held",
	Help:  "hold the task until you run \"mw release\"",
	Field: Field{"Held", Public | Unsealed | FirstRun},
}, {
	Name: "key", Type: Text, Example: "order-7",
	Help:  "use `K` as an idempotency key: repeating the submit returns the existing task; exits 64 if a different task has the key",
	Field: Field{"Key", Unsealed | FirstRun}, Unless: []string{"unique"}, Use: NoCron,
}, {
	Name: "key-for", Type: Duration, Example: "2h", Default: "until the task leaves the history, and at least 24h",
	Help:  "keep the idempotency key reserved for `D` after the task finishes; 0 frees it immediately",
	Field: Field{"KeyFor", Public | Unsealed | FirstRun}, Requires: []string{"key"}, Unless: []string{"unique"}, Use: NoCron, parse: parseKeyFor,
}, {
	Name: "unique", Type: Text, Example: "sync",
	Help:  "deduplicate by the key `K`: if an identical unfinished task has this key, use that task instead; exits 64 if that task differs",
	Field: Field{"Unique", Public | Unsealed | FirstRun}, Use: TopLevel | NoCron, Unless: []string{"key"}, parse: parseUnique,
}, {
	Name: "debounce", Type: Duration, Example: "5s", Default: "off", Capability: "debounce",
	Help: "with --unique, replace the waiting task, and start `D` after the last submit; a running task finishes first",
	Use:  TopLevel | NoCron, parse: parseDebounce,
}, {
	Name: "max-delay", Type: Duration, Example: "1m", Default: "no limit",
	Help: "with --debounce, start at most `D` after the first of the replaced submits",
	Use:  TopLevel | NoCron, parse: parseMaxDelay,
}, {
	Name: "successor", Type: Switch, Example: "true",
	Help: "with --unique, queue one successor if the task with the key is running",
	Use:  TopLevel | NoCron, parse: parseSuccessor,
}, {
	Name: "shell", Type: Text, Example: "bash", Default: "sh, or bash for bash syntax", Capability: "shell",
	Help:  "run the command line and its hooks with `PROGRAM` -c, such as bash or /bin/zsh",
	Field: Field{"Interpreter", Argument | RawText}, Use: Command, parse: parseShell,
}, {
	Name: "export", Type: Text, Example: "ALL", Default: "NONE",
	Help: "send this shell's environment variables: `WHICH` is ALL or NONE; ALL omits secrets and variables of the login session",
	Use:  Custom | Local,
}, {
	Name: "input", Type: List, Group: Inputs, Example: "data.csv",
	Help: "upload the file or directory `PATH` into the task's scratch directory; in an array, a placeholder such as {} gives each element its own file; repeatable",
	Use:  Custom | Local | Verbatim,
}, {
	Name: "inherit-files", Type: Switch, Group: Inputs, Example: "true", Capability: "inputs",
	Help: "copy the files that the task's dependencies left into its scratch directory",
	Use:  Command | NoCron, parse: parseInheritFiles,
}, {
	Name: "outputs", Type: List, Group: Inputs, Example: "*.csv", Capability: "outputs",
	Help:  "after a success, keep and pass on only the files that match `PATTERN`; a pattern that matches nothing fails the attempt; repeatable",
	Field: Field{"Outputs", Argument}, Use: Command | Verbatim,
}, {
	Name: "after", Type: Tasks, Group: Dependencies, Example: "41", Capability: "after",
	Help: "start after these `TASKS` have succeeded; give comma-separated IDs, or key=K; repeatable",
	Use:  Custom | WholeWorkflow | NoCron, After: task.After{If: task.IfDone},
}, {
	Name: "after-any", Type: Tasks, Group: Dependencies, Example: "41",
	Help: "start after these `TASKS` have finished, whatever their outcome",
	Use:  Custom | WholeWorkflow | NoCron, After: task.After{If: task.IfAny},
}, {
	Name: "after-failed", Type: Tasks, Group: Dependencies, Example: "41",
	Help: "start after these `TASKS` have failed; a cancelled task does not count as failed",
	Use:  Custom | WholeWorkflow | NoCron, After: task.After{If: task.IfFailed},
}, {
	Name: "after-each", Type: Tasks, Group: Dependencies, Example: "41",
	Help: "start each element of an array after the element with the same number in the array `TASK` has succeeded",
	Use:  Custom | NoPython | NoCron, After: task.After{If: task.IfDone, Each: task.EachElement},
}, {
	Name: "order-key", Type: Text, Group: Dependencies, Example: "account-7", Capability: "order",
	Help:  "run your tasks with the order key `K` one at a time, in submit order; a failed task blocks the key until you resume or remove it",
	Field: Field{"OrderKey", Public}, parse: parseOrderKey,
}, {
	Name: "order-continue", Type: Switch, Group: Dependencies, Example: "true",
	Help:  "if the task fails and has no retries left, do not block its order key",
	Field: Field{"OrderContinue", Public}, Requires: []string{"order-key"},
}, {
	Name: "if", Type: Text, Group: Dependencies, Example: "1 < 2", Capability: "step_rules",
	Help:  "run the step only if `EXPR` is true; it can use params.NAME, steps.NAME.state, steps.NAME.result, states and scheduled",
	Field: Field{"If", Private}, Use: NoFlag, Python: "if_", parse: parseCondition,
}, {
	Name: "skip-on", Type: Ranges, Group: Dependencies, Example: "99", Capability: "step_rules",
	Help:  "if the step's command exits with one of these `CODES`, treat the step as if its condition were false",
	Field: Field{"SkipOn", Public | RawText}, Use: Command | NoFlag, parse: parseExitCodes,
}, {
	Name: "allow-failure", Type: Switch, Group: Dependencies, Example: "true", Capability: "step_rules",
	Help:  "if the step fails, run its dependents anyway, and do not fail the workflow",
	Field: Field{"AllowFailure", Public}, Use: NoFlag,
}, {
	Name: "finally", Type: Switch, Group: Dependencies, Example: "true", Capability: "step_rules",
	Help:  "run the step after all other steps, even if the workflow fails, is cancelled or times out",
	Field: Field{"Finally", Public}, Use: NoFlag, Python: "finally_",
}, {
	Name: "undoes", Type: List, Group: Dependencies, Example: "lock",
	Help:  "run the finally step only if one of these `STEPS` has succeeded; a repair that needs them runs them again; an empty list marks a step that removes nothing",
	Field: Field{"Undoes", Public | Unsealed}, Use: NoFlag | WorkflowOnly, Requires: []string{"finally"}, parse: parseUndoes,
}, {
	Name: "cpus", Type: Number, Group: Resources, Example: "10", Default: "1",
	Help: "reserve `N` of the worker's slots",
	Use:  Resizes, parse: parseResource,
}, {
	Name: "mem", Type: Size, Group: Resources, Example: "8G",
	Help: "reserve `SIZE` of the worker's memory, such as 8G; workers that enforce memory limits kill a task that uses more (see mw workers)",
	Use:  Resizes, parse: parseResource,
}, {
	Name: "max-mem", Type: Size, Group: Resources, Example: "32G", Capability: "max_mem",
	Help:  "after an out-of-memory kill, double --mem for the next retry, up to `SIZE`; requires --mem and --retries",
	Field: Field{"MaxMemory", Public | Unsealed}, Use: Command, parse: parseMaxMemory,
}, {
	Name: "gpus", Type: Text, Group: Resources, Example: "0.5", Default: "none",
	Help: "reserve `N` of the worker's GPUs, or a share of one GPU such as 0.5; the indexes are passed in CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES",
	Use:  Resizes, parse: parseResource,
}, {
	Name: "need", Type: Pairs, Group: Resources, Example: "license=2", Capability: "needs",
	Help: "reserve `NAME=N` units of a worker resource, concurrency limit or rate limit (see mw limit); NAME alone means 1; repeatable",
	Use:  Resizes, parse: parseNeeds,
}, {
	Name: "nodes", Type: Number, Group: Resources, Example: "2", Default: "one worker, without srun", Capability: "nodes",
	Help:  "reserve the resources on each of `N` workers; the command runs on the first and reaches the others with srun or mpirun",
	Field: Field{"Nodes", Public}, Use: Command,
}, {
	Name: "image", Type: Text, Group: Resources, Example: "python:3.13", Capability: "image",
	Help:  "run the command in a container from `IMAGE`, such as python:3.13; only workers with Podman, Docker or Apptainer get the task",
	Field: Field{"Image", Argument | RawText}, Use: Command, Unless: []string{"handler"},
}, {
	Name: "on", Type: Pairs, Group: Resources, Example: "arch=arm64", Capability: "needs",
	Help:  "run only on workers with the label `K=V`, such as arch=arm64; repeatable",
	Field: Field{"On", Public | Unsealed}, Use: Resizes,
}, {
	Name: "constraint", Type: Text, Group: Resources, Example: "a100", Capability: "constraint",
	Help:  "run only on workers whose labels satisfy `EXPR`, such as '(a100|h100)&!node=w3'; a word matches a label's name or value",
	Field: Field{"Constraint", Public | Unsealed}, parse: parseConstraint,
}, {
	Name: "exclusive", Type: Switch, Group: Resources, Example: "true", Capability: "constraint",
	Help:  "run on an otherwise idle worker; its number of slots is passed in MW_CPUS",
	Field: Field{"Exclusive", Public | Unsealed},
}, {
	Name: "at", Type: Time, Group: Timing, Example: "2999-01-05T03:00:00Z", Default: "no delay", Capability: "at",
	Help:  "delay the start until `TIME`, such as 03:00, 'tomorrow 3:00' or '2027-01-05 03:00', in this machine's time zone",
	Field: Field{"At", Public | Unsealed | FirstRun}, Use: WholeWorkflow | NoCron | Editable, Unless: []string{"in"},
}, {
	Name: "in", Type: Duration, Group: Timing, Example: "10m", Default: "no delay", Capability: "at",
	Help:  "delay the start by `D`",
	Field: Field{"Delay", Public | Unsealed | FirstRun}, Use: WholeWorkflow | NoCron | Editable, Python: "delay", Unless: []string{"at"}, parse: parseDelay,
}, {
	Name: "timeout", Type: Duration, Group: Timing, Example: "1h", Default: "none",
	Help:  "stop an attempt that runs longer than `D`",
	Field: Field{"Timeout", Public | Unsealed}, Use: TopLevel | Resizes,
}, {
	Name: "signal", Type: Text, Group: Timing, Example: "USR1@90", Capability: "signals",
	Help:  "send a signal before the time limit, so that the command can save a checkpoint; `SIG@D` is a value such as USR1@90 or USR1@5m; the prefix group: signals the whole process group",
	Field: Field{"Signal", Public}, Use: Command, Requires: []string{"timeout", "expire"}, parse: parseSignal,
}, {
	Name: "expire", Type: Duration, Group: Timing, Example: "3d", Default: "never", Capability: "expire",
	Help:  "stop the task, whether waiting or running, if it has not finished `D` after submission; for a delayed task, D counts from its start time",
	Field: Field{"Expire", Public | Unsealed},
}, {
	Name: "retries", Type: Number, Group: Timing, Example: "3", Capability: "retry",
	Help:  "retry up to `N` times after a failure or timeout; a command that exits 75 is retried without counting toward N",
	Field: Field{"Retries", Public | Unsealed}, Unless: []string{"at-most-once"}, parse: parseRetries,
}, {
	Name: "backoff", Type: Text, Group: Timing, Example: "2s..5m", Default: "1s..10m",
	Help:  "exponential backoff range `D..D`: the delay between retries starts at the first value and doubles up to the second",
	Field: Field{"Backoff", Public | Unsealed}, Requires: []string{"retries"}, parse: parseBackoff,
}, {
	Name: "retry-on", Type: Ranges, Group: Timing, Example: "1,130-140", Default: "any nonzero code",
	Help:  "retry only on these exit `CODES`, such as 1,130-140; 124 means a timeout",
	Field: Field{"RetryOn", Public | Unsealed | RawText}, Use: Command, Requires: []string{"retries"}, parse: parseExitCodes,
}, {
	Name: "fail-on", Type: Ranges, Group: Timing, Example: "3",
	Help:  "never retry on these exit `CODES`",
	Field: Field{"FailOn", Public | Unsealed | RawText}, Use: Command, Requires: []string{"retries"}, parse: parseExitCodes,
}, {
	Name: "at-most-once", Type: Switch, Group: Timing, Example: "true", Capability: "once",
	Help:  "never run the task twice; if its worker dies or is stopped during the run, the task ends in the state \"lost\"",
	Field: Field{"AtMostOnce", Public | Unsealed}, Unless: []string{"retries"},
}, {
	Name: "grace", Type: Duration, Group: Timing, Example: "30s", Default: "the worker's --grace",
	Help:  "when stopping the command, wait `D` between SIGTERM and SIGKILL; background jobs may outlast the command by D; at most 1h",
	Field: Field{"Grace", Public | Unsealed}, Use: Command, parse: parseGrace,
}, {
	Name: "lost-after", Type: Duration, Group: Timing, Example: "10m", Default: "the queue's setting", Capability: "lost_after",
	Help:  "keep the command running for up to `D` while its worker is disconnected, and reassign it only then",
	Field: Field{"LostAfter", Public | Unsealed}, Use: Command,
}, {
	Name: "on-failure", Type: Text, Group: Hooks, Example: "./alert.sh", Capability: "hooks",
	Help:  "submit `CMD` if the task fails and has no retries left; the hook gets the environment variables MW_ENDED_ID, MW_ENDED_NAME, MW_ENDED_STATE, MW_ENDED_EXIT, MW_ENDED_ATTEMPTS, MW_ENDED_STEP, MW_ENDED_ITEM, MW_ENDED_ERROR and MW_ENDED_OUTPUT (a file)",
	Field: Field{"OnFailure", Unsealed}, Use: TopLevel, parse: parseHook,
}, {
	Name: "on-success", Type: Text, Group: Hooks, Example: "./publish.sh", Capability: "hooks",
	Help:  "submit `CMD` if the task succeeds",
	Field: Field{"OnSuccess", Unsealed}, Use: TopLevel, parse: parseHook,
}, {
	Name: "webhook", Type: Text, Group: Hooks, Example: "https://example.com/hook", Capability: "webhook",
	Help:  "post the task's final state to `URL` as signed JSON; see \"mw help webhook\"",
	Field: Field{"Webhook", Private}, Use: TopLevel, parse: parseWebhook,
}, {
	Name: "array", Type: Ranges, Group: Arrays, Example: "1-100", Capability: "array",
	Help: "submit a job array with one element for each of the `NUMBERS`, such as 1-1000, 0-99:10 (step 10), 1,5,9-12 or 1-1000%8 (8 at a time); the number replaces {} and is set in MW_INDEX",
	Use:  Custom | NoPython,
}, {
	Name: "each", Type: List, Group: Arrays, Example: "a.png",
	Help: "submit a job array with an element for `VALUE`, which replaces {}; repeatable",
	Use:  Custom | Local | Verbatim,
}, {
	Name: "each-from", Type: Tasks, Group: Arrays, Example: "40",
	Help: "after `TASK` has succeeded, run once for each item in its result: each line, or each entry of a JSON array; the item replaces {}",
	Use:  Custom | NoPython | NoCron, After: task.After{If: task.IfDone, Each: task.EachItem},
}, {
	Name: "jobs", Type: Number, Group: Arrays, Example: "8",
	Help: "run at most `N` elements concurrently",
	Use:  Custom | NoFlag, Python: "max_running", Requires: []string{"array", "each", "each-from"},
}, {
	Name: "max-fails", Type: Number, Group: Arrays, Example: "4", Default: "never",
	Help: "cancel the remaining elements after `N` have failed",
	Use:  Custom, Requires: []string{"array"},
}}
