// Package worker runs tasks. A worker registers in ZooKeeper, runs the tasks that are assigned to
// it, at most one per slot, and records each outcome.
//
//	w, err := worker.New(worker.Config{Dir: "/var/lib/mw", Guard: []string{"/usr/bin/mw", "guard"}})
//	if err != nil {
//		return err
//	}
//	return w.Run(ctx, drain)
//
// # Life cycle of a task
//
// A task passes through these files, in order:
//
//	worker.go                   process-wide state; opens one session after another
//	session_event_loop.go       the event loop of one registration
//	registration.go             creates, updates and deletes /workers/<instance>
//	idle_heartbeats.go          slows the heartbeats of idle workers in a large cluster
//	assignment_changes.go       handles changes to /assign/<instance>
//	assignment_reader.go        turns a listed assignment into an attempt
//	slot_state_machine.go       decides what to start, stop and hand back; does no I/O
//	run_attempt.go              runs one attempt in a new goroutine, using one of:
//	  run_array_range.go        a range of array elements, with one attempt each
//	  go_handler.go             a Go function
//	  handler_program.go        an external program that acts as a handler
//	  multi_node.go             a command on several workers; job_steps.go equips it for srun
//	  run_command.go            a command, which the guard process supervises
//	disk_health.go              keeps a full or unwritable disk from failing commands
//	outcome_report_batching.go  builds and batches the reports of finished attempts
//	                            for package attempts, which commits them
//
// Package [github.com/mwqueue/mw/worker/guard] supervises commands, so that they die with the
// worker. Package [github.com/mwqueue/mw/worker/internal/turns] sequences and reports array elements.
// Package [github.com/mwqueue/mw/worker/output] stores and serves the output and files of attempts.
//
// # Guarantees
//
// An attempt is recorded only while its assignment exists. The transaction that records it also
// deletes the assignment, so a worker whose task was moved cannot record anything, however late it
// detects the move.
//
// A command does not outlive the worker's session. The master may reassign a task after the session
// has expired. The worker's commands are dead by then, even if the worker was killed (SIGKILL) or
// stopped (SIGSTOP), because their parent is a separate process, the guard. The guard kills them
// when the worker exits, when the worker requests it, and when their lease expires. The lease
// expires 0.6 session timeouts after the last request that ZooKeeper answered.
//
// The exception is a command with a disconnection tolerance, for which the master waits as well; see
// disconnection.go and rejoin.go. Its result is reported even after the master has stopped waiting; see
// late_results.go. The host's next worker ends that wait; see earlier_instances.go.
//
// A reload replaces the worker's program and keeps all commands; see reload.go.
//
// Masters detect a dead worker when its port for direct connections closes. The guard and the
// sentinel also hold that port open, so the commands are dead before it closes.
//
// A task may run more than once if its worker dies before reporting it. A task can use the fencing
// token in MW_FENCE (Task.Fence for handlers) to reject writes from an older attempt.
//
// # Outcomes
//
//	event                                      outcome
//	exit code 0, or the handler returns nil    done
//	other exit code, or killed by a signal     failed
//	cannot be executed, or malformed spec      failed; exit 127 if not found, else 126
//	memory limit exceeded (needs cgroups)      failed; exit 137
//	the attempt's timeout passes               timed_out
//	the task's expiry time passes              expired
//	the worker stops or loses its session      interrupted; not counted as a failure
//	the worker stops or loses its session      no record; the task is handed back
//	before the guard has received the command
//	the guard dies                             lost, or interrupted if another task
//	                                           may have caused the death
//	the worker lacks a scratch directory,      no record; the task is handed back, and
//	pipe, process or guard                     the worker pauses for 1 to 8 s
//	the task is cancelled (the assignment      cancelled, once the command is dead
//	is renamed to T.cancel)
//	the assignment is deleted                  no record
//
// [github.com/mwqueue/mw/task.Spec.Conclude] decides whether the task is retried.
//
// A task that was lost in a worker crash may be a poison task that kills its workers. Before
// starting such a task, the worker marks the assignment as started, so that the master can
// determine which tasks were running at a crash. A task that was lost twice runs in isolation. As a
// result, no task is blamed for a crash that another task caused.
//
// # Shutdown
//
// When a worker drains, it hands back unstarted tasks in one transaction and lets running tasks
// finish. After the last report, it deletes its registration and the parent of its assignments in
// one transaction, which fails as long as a late assignment exists. Run then returns nil.
//
// When a worker stops, it also sends SIGTERM to every command and cancels every handler's context.
// After StopGrace it sends SIGKILL, records the attempts as interrupted and deregisters. It waits 5
// more seconds for handlers that have not returned.
//
// After "mw drain", the worker stays registered but receives no new tasks. Tasks that are still
// running at the drain deadline are interrupted.
//
// When the session is lost, the guard kills every command without a tolerance, and handlers' contexts are cancelled.
// The worker registers again and records its attempts as interrupted, unless the master has already
// moved their tasks.
//
// # Environment of a command
//
// A command gets an empty stdin by default, no open files besides the standard streams, and the
// worker's umask. It inherits only PATH, HOME, LANG, USER and TMPDIR from the worker. Files that
// the worker creates are private to the worker's user, regardless of the umask.
//
// With [Config].RunAs, commands run as another user, who can access only the files that were
// created for them. See package [github.com/mwqueue/mw/worker/account].
//
// The first OutputLimit bytes of each stream are stored in a file. The last 16 KiB of both streams
// combined go into the attempt record. A full disk does not stop a running command; the record
// reports which output was lost, and why.
package worker
