// Package worker runs tasks: it registers with the service, runs what it is assigned, as
// many at once as it has slots, and records each outcome.
//
//	w, err := worker.New(worker.Config{Dir: "/var/lib/mw", Guard: []string{"/usr/bin/mw", "guard"}})
//	if err != nil {
//		return err
//	}
//	return w.Run(ctx, drain)
//
// # How a task moves
//
// The files in the order of a task's way:
//
//	worker.go          one session after another; what belongs to the process
//	instance.go        the loop of one registration, which owns all that follows
//	registration.go    /workers/<instance>: created, kept up to date, deleted
//	assignments.go     /assign/<instance>: what this worker owes
//	reading.go         from a name in that list to the attempt to make
//	slots.go           pure: what to start, to stop and to hand back
//	run.go             one attempt, in a goroutine of the crew
//	  elements.go        of a range of an array's elements: one attempt for each
//	  handler.go         by a Go function
//	  program.go         by a program that stands for one
//	  command.go         by a command, in the guard process; environ.go
//	report.go          what to write about it, many attempts at once
//	reporter.go        the transaction: delete the assignment, create the attempt and,
//	                   if it was the last, the task's status
//
// Beside that way stand config.go, selfcheck.go, which pauses a worker that cannot run
// anything, directory.go, scratch.go, where commands run, devices.go, which finds the GPUs,
// memory_linux.go, which finds out how much memory there is to offer, and limits.go, which
// bounds what a command uses of it. They are many files for one folder because each is one
// station. Package [github.com/mwqueue/mw/worker/guard] has the processes that make commands
// end with the worker, [github.com/mwqueue/mw/worker/turns] which element of an array is next,
// and what to report of it, [github.com/mwqueue/mw/worker/output] what attempts print and
// leave behind.
//
// # What is promised
//
// An attempt is recorded only while its assignment is there. The report begins with the
// deletion of the assignment and fails with it: so a worker whose task was moved cannot
// record anything, however late it notices.
//
// A command does not outlive the worker's right to run it. The service may give a task to
// another worker when the session has expired. The commands are dead before that, also when
// this process is killed (SIGKILL) or stopped (SIGSTOP): another process, the guard, is their
// parent. It kills them when the worker ends, when the worker says so, and when their lease
// ends: 0.6 of a session timeout after the last question that the service answered.
//
// Masters notice that a worker is dead when its port for direct connections is closed. The
// guard and the sentinel hold it open, too: so by then the commands are gone.
//
// A task may run more than once, when a worker dies while it runs or before the report.
// MW_FENCE (Task.Fence for handlers) lets the task's author refuse the older attempt where it
// matters.
//
// # How an attempt ends
//
//	it exits with 0, or the handler returns nil     done
//	it exits otherwise, dies of a signal, cannot    failed; exit 127 for "not
//	be started, has a malformed spec                found", 126 for the others
//	it uses more than it needs of memory            failed, exit 137, if the worker may
//	                                                make cgroups: see package cgroup
//	its timeout passes                              timed_out
//	the time of the whole task passes               expired
//	the worker stops, or its session is lost        interrupted: not the task's fault
//	the guard dies                                  lost, or interrupted if another task may be to blame
//	the worker cannot start it: no scratch          nothing is recorded: the task is handed back,
//	directory, pipe, process or guard               and the worker starts nothing for 1 to 8 s
//	the worker stops, or its session is lost,       nothing is recorded: the task is handed back
//	before the guard has got the command
//	the task is cancelled: the assignment is        cancelled, once the command is dead
//	renamed to T.cancel
//	the assignment is taken away                    nothing is recorded
//
// Whether the task ends with that attempt or runs again follows from its spec:
// [github.com/mwqueue/mw/task.Spec.Conclude].
//
// A task that was lost before may be what kills its workers. Before the worker starts such a
// task it writes that into the assignment, so that the master knows what ran when the worker
// died. A task that was lost twice runs with nothing beside it. So no task is blamed for the
// death of a worker or a guard that another has caused.
//
// # The end of a worker
//
//	drain          unstarted tasks are handed back in one transaction; running ones go on
//	the last ends  its report is written; the registration and the parent of the assignments
//	               are deleted in one transaction, which fails as long as there is an assignment
//	               that came late; Run returns nil
//
//	stop           the same, and every command gets SIGTERM, every handler's ctx ends
//	+ StopGrace    SIGKILL; each attempt is recorded as interrupted; the registration is deleted
//	               as above; Run returns
//	+ 5 s          the worker waits no longer for handlers that have not returned
//
//	drained by     the master gives it nothing more; it stays. At the deadline what runs ends as
//	mw drain       interrupted: see drain.go
//
//	session lost   the guard kills every command; handlers' contexts end; the worker registers
//	               anew and records what it owed as interrupted, unless the master has moved it
//
// # What a command gets
//
// An empty stdin, no open file but that and its two outputs, the worker's umask, and an
// environment with nothing of the worker's but PATH, HOME, LANG, USER and TMPDIR. What the
// worker itself creates is for its user only, whatever the umask.
//
// With [Config].RunAs it runs as another user, who can use only what was made for it: see
// runas.go, and package [github.com/mwqueue/mw/worker/account].
//
// Each output is kept in a file, its first OutputLimit bytes as they are; the last 16 KiB of
// both together go into the attempt's record. A full disk does not stop a running command: the
// record says what could not be kept, and why.
package worker
