// Package master assigns tasks to workers. Run several masters for high availability: one leads, and
// the others stand by and take over as soon as it stops or dies.
//
//	m, err := master.New(master.Config{Coordinator: coordinator.Config{Servers: servers}})
//	if err != nil {
//		return err
//	}
//	return m.Run(ctx) // runs until ctx is done; then a standby takes over
//
// # Data flow
//
//	/tasks  /workers  /assign     ZooKeeper
//	          │
//	          ▼ listings
//	       watcher                znode_watcher.go
//	          │ updates                                          ┌──────────┐
//	          ▼                                                  ▼          │
//	        board                 the scheduler ─── questions ─► reader ────┤ answers
//	          │ moves                                   scheduler_reads.go  │
//	          ▼                                                             │
//	        writer                scheduler_writes.go: batched moves ───────┘ results
//	          │
//	          ▼
//	     /assign/<worker>/<task>
//
// The board is the pure scheduler in package [github.com/mwqueue/mw/master/board]. One loop at a time
// owns it: the standby's loop (standby_election.go) or the leader's loop (leader_loop.go).
//
// A move is one action that the scheduler has planned. Each move is atomic, and many moves share
// one multi. Every multi starts by checking that its term has not ended. In the table, T is a task,
// W is a worker, and "dead" is a dead worker. Package history executes the last two moves.
//
//	Assign         check /workers/W · check /tasks/T · create /assign/W/T
//	Reassign       check /workers/W · delete /assign/dead/T · create T's attempt (lost) · create /assign/W/T
//	Requeue        delete /assign/dead/T · create T's attempt (lost)       no capacity, or T is a suspect
//	EndDead        [as Requeue] · create T's status (dead)                 too many workers died with T
//	EndLost        [as Requeue] · create T's status (lost)                 T runs at most once
//	EndExpired     create T's status (expired)                             T is unassigned at its deadline
//	Skip           create T's attempt (skipped) · create T's status        a dependency's condition is not met
//	Unassign       delete /assign/W/T                                      the assignment is obsolete
//	RemoveList     delete /assign/dead · create /deaths/death-n            see worker_death_records.go
//	Deregister     delete /workers/dead                                    its session has not expired yet
//	Cancel         [delete /assign/W/T · create T's attempt (cancelled)] · create T's and the request's status
//	CancelRunning  delete /assign/W/T · create /assign/W/T.cancel          W stops T and reports it
//	CancelLost     delete /assign/dead/T.cancel · create T's attempt (cancelled) · create T's status
//	Compensate     create /tasks/T/cancelling                              T's function runs again, to compensate
//	Confirm        create the request's status                             nothing remains to be done
//	Edit           set T's spec, at the version that was just read
//	Replace        create T's attempt (cancelled) · create T's status
//	ReleaseOrder   create T's order-released znode
//	Hold, Release  [delete T's hold znode] · create it · create the request's status
//	Refuse         create T's attempt (failed) · create T's status         an invalid request, or an unsupported task
//	SaveElements   delete T's merged reports · set or create T's progress-n, results-n and progress
//	EndElements    create /assign/W/T.10-20.cancel for each W              W ends these array elements
//	EndArray       create T's attempt, with the counts · create T's status
//	Retire         set /history · set or create /history/n · delete T's children · delete T
//	TrimHistory    set /history · delete /history/n
//
// If a move ends a task that has a matching hook, the same multi creates the hook (task_hooks.go).
//
// Recurring schedules have their own loop (cron_runner.go), driven by package
// [github.com/mwqueue/mw/master/internal/schedule]. The board discovers their tasks like any others.
//
// An array is assigned in ranges of elements, such as /assign/W/T.100-199. The master watches the
// workers' reports while the array is active (array_znodes.go).
//
// # Guarantees
//
// No state exists only in memory. The board is built from ZooKeeper. Before a new term assigns a task,
// it reads the task's status, its attempts and the number of workers that died with it.
//
// Masters assign a task to at most one worker at a time. Within a term, the board ensures this.
// Across terms, fencing ensures it: a new term first invalidates all pending writes of earlier
// terms, and then lists all assignments. If the outcome of a write is unknown, ZooKeeper may apply
// it later, so the master ends its term.
//
// The master acts only on committed state. A server shows a write to no client before the write is durable, so a
// server crash never takes back anything that the board knows. The shortcut from a finished task to its dependent
// (completion_watches.go) saves round trips, but makes the same reads, and leaves every decision to the board.
//
// A master detects a dead worker, and a standby detects a dead leader, before the dead process's
// session expires; see package [github.com/mwqueue/mw/internal/security/direct].
//
// # Scheduling
//
// Queues share free slots in proportion to their weights. Within a queue, the oldest task goes
// first, and each priority level makes a task count as one day older. The task goes to the worker
// with the most free slots, but very short handler tasks go to one worker after another, in
// batches. If no slot is free, a fast worker prefetches as many tasks as it is expected to complete
// within 100 ms, and that number doubles whenever the worker runs out of work.
//
// A control request is a task that the master executes itself. It is handled immediately, however many
// tasks are waiting. If it cannot be executed, its status is "failed" and its attempt has the reason.
// The same happens to a task that requires a capability that no master has ever supported.
//
// # Worker failures
//
// The tasks of a dead worker are assigned before waiting tasks, and to a different machine if
// possible. A task becomes "dead" once [Config.MaxLost] workers have died with it.
// Interrupted attempts and tasks that a worker hands back do not count toward that limit.
//
// When a worker dies, all of its tasks are lost, not only the task that caused the death. Three
// rules keep a poison task from getting other tasks declared dead:
//
//   - The first loss always counts. Later losses count only if the assignment shows that the command
//     was started (see [task.Assignment]). Otherwise the task is reassigned with the same attempt number.
//   - After two losses, a task is a suspect and runs in isolation on an otherwise idle worker. Further
//     losses count only if it ran alone; otherwise the attempt is interrupted. Suspects and other tasks
//     take turns on the workers.
//   - If many workers die at once, a task's first two attempts count as interrupted.
//
// # Idempotency keys
//
// Every idempotency key has a znode. The master creates the znode if the client did not.
// When a task moves to the history, its ID is recorded in the key's
// znode. The znode is deleted when the task leaves the history. See package
// [github.com/mwqueue/mw/master/internal/keys].
//
// # Retention
//
// A finished task keeps its znodes for an hour ([Config.Retention]). If there are more than 10,000
// finished tasks ([Config.RetainTasks]), the oldest stay for only five seconds. While over 200
// tasks finish per second, up to 10,000 more stay, so that the cleanup does not compete with the
// burst for ZooKeeper's capacity. A task whose result is too long for the history stays for the
// whole hour, within a share of [Config.MemoryBudget].
//
// Finished tasks then move to the history, where 256 tasks share a znode. They move in batches, so each
// history znode is written two or three times. One multi writes the history and deletes the tasks' own
// znodes. The history keeps tasks for 30 days (History), and at most 100,000 of them (HistoryTasks,
// HistoryBytes). Successes are deleted before failures. The master holds only an index in memory. Arrays
// keep their own znodes for those 30 days, unless together they take more than 64 MiB.
//
// # Manual operation
//
// A person with a ZooKeeper client can play every role. The master stands by while another session
// holds /master. It respects assignments that were created by hand, with or without data. A worker
// registered as "host:port" has one slot and no prefetch. If such a worker writes only a task's
// status, the master deletes the assignment. Writing the status of a waiting task by hand ends that
// task. If an assignment znode has children, the master deletes them with it.
//
// # Cost
//
// A task costs one read before it is assigned, one read after it has left its worker, and three reads
// when it moves to the history. One multi assigns up to 120 tasks. A waiting or finished task takes about
// 45 bytes of memory. The assignments of all workers that have changed are listed in one round trip.
// An idle master only lists each watched path once a minute. If /tasks is large, the
// master reads only new tasks until something else changes there. Package board describes what a standby
// reads.
//
// # HTTP
//
//	GET /healthz      200 and the role; 503 without a session
//	GET /api/board    a [View] as JSON: role, term, counts, workers, recent moves
//	everything else   the sign-in link, if there is one; see [Master.ServePage]
//
// The Host header must be an IP address, localhost, the machine's host name, or the name on which the
// server listens or is advertised. Other requests get status 421.
//
// mw's clients send these queries over direct connections, which require read access to ZooKeeper:
//
//	POST /search                    the tasks that may match a listing's filters; see package taskindex
//	GET /queues                     the queues and their task counts
//	GET /limits                     the usage of each limit
//	GET /place?task=N               a task's position in its queue, and why it waits
//	GET /extension?task=ID&timeout=N  the reserved task that a longer time limit would delay
//	GET /ends?since=MS              the tasks that have finished since a time
//	GET /board                      the same as /api/board, for clients
package master
