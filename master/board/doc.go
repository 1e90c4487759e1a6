// Package board is the scheduler: it decides which worker runs which task. It is pure: it does no
// I/O, starts no goroutine and reads no clock, so the same calls always produce the same moves.
// This package is part of mw's implementation, and may change in any release.
//
//	b := board.New(board.Limits{Retention: time.Hour, Retain: 10_000, MaxLost: 5}, time.Now())
//	b.TasksListed(names, zxid) // … and all other listings
//	b.Lead(now, nil)
//	for {
//		b.Tick(time.Now())
//		// execute b.Moves(…) and b.Outgoing()  -> b.MoveEnded
//		// execute the reads in b.Questions()   -> b.Answered
//		// wait for a result, a changed listing, or b.Alarm()
//	}
//
// # Terms
//
//	unit       what is assigned: a task, or a range of an array's elements
//	class      units with the same queue, owner, priority and requirements
//	move       a planned atomic write to ZooKeeper
//	question   a read request; its result is an answer
//	listing    the children of a znode at some zxid
//	directive  a control request: a task that the master executes, such as a cancellation
//	job        a series of reads and writes that advances a workflow or a fan-out
//	suspect    a suspected poison task, which must run in isolation
//
// # Structure
//
// A [Board] coordinates components that each own one part of the state. No component refers to
// the Board.
//
//	task_records.go             unitTable     the record and state of every unit
//	scheduling_classes.go       classTable    scheduling classes
//	ready_queue.go              readySet      waiting units by class, in scheduling order
//	fair_share.go               queueTable    task queues and their shares
//	owners.go                   ownerTable    owners, their usage and their limits
//	concurrency_rate_limits.go  limitTable    cluster-wide concurrency and rate limits
//	key_limits.go               keyTable      limits per key, with key_turns.go and key_amounts.go
//	workers.go                  workerTable   workers, their assignments and their capacity
//	worker_pools.go             poolTable     the index of the workers by eligibility and free capacity
//	starvation.go               starvationScan the classes that may need a reservation
//	reservations.go             reservation   reserved workers and backfill, planned with timeline.go
//	preemption.go               preemption    units that are requeued for other queues
//	start_forecast.go           forecast      predicted start times
//	read_scheduling.go          readQueue     pending reads, by urgency
//	dependencies.go             dependencies  the dependency graph
//	order_keys.go               orderTable    strict order per key, with order_barrier.go and order_failures.go
//	delay_expiry_timers.go      timers        delays, retries and expiry
//	short_tasks.go              durationSample which classes are assigned in batches
//	worker_loss.go              lossRecovery  units of dead workers
//	poison_task_quarantine.go   quarantine    isolation of suspects
//	multi_node.go               nodeShare     further workers of multi-node tasks
//	sick_workers.go             workerHealth  workers that decline or fail their units
//	cancel_hold_requests.go     directives    pending control requests, and holds
//	bulk_requests.go            bulkRequests  control requests for sets of tasks
//	tree_cancellation.go        bulkRequests  cancellations that include descendants
//	edit_requests.go            bulkRequests  edits of waiting tasks
//	debounce.go                 replacement   waiting tasks that a newer task replaces
//	early_archival.go           earlyArchival tasks of large cancellations on their way to the history
//	waiting_limits.go           waitingLimits usage of the limits on waiting tasks
//	arrays.go                   arrayTable    job arrays in progress
//	workflows.go                managedTable  workflows and fan-outs
//	retention.go                retention     finished tasks on their way to the history
//	task_search.go              pageIndex     the search index of the tasks in /tasks
//	stats.go                    throughput    counts per minute
//
// Input arrives in watch_updates.go, task_state_transitions.go (read results) and
// scheduler_actions.go (write results). assignment_planner.go runs one scheduling round across the
// components.
//
// # Unit states
//
// A plain task is waiting, then assigned. When its assignment is gone, it is unresolved until a read shows
// whether it has ended. It is deleted when it moves to the history. unit_states.go defines the states and
// their transitions:
//
//	from          to
//	waiting       moving assigned unresolved directive delayed held awaitingDeps dispatched parked ended deleted
//	moving        waiting assigned unresolved directive held awaitingDeps parked ended deleted
//	assigned      moving unresolved parked ended deleted
//	unresolved    waiting assigned directive delayed held awaitingDeps parked ended deleted
//	directive     moving assigned awaitingDeps parked ended deleted
//	delayed       waiting moving assigned unresolved held awaitingDeps parked ended deleted
//	held          waiting moving assigned directive delayed awaitingDeps parked ended deleted
//	awaitingDeps  waiting moving assigned unresolved held parked ended deleted
//	dispatched    waiting moving parked ended deleted
//	parked        assigned unresolved ended deleted
//	ended         moving deleted
//	deleted       ended
//
// Any other transition fails the tests; a running master logs it and continues. The table does not cover
// the start and end of a term, which derive the states from the listings.
//
// A unit is moving while a move for it is in flight. A cancelled unit stays assigned until its
// worker has stopped it. A unit with a future start time or a retry backoff is delayed. Held units
// and units with unfinished dependencies are in no ready queue. If ZooKeeper rejects a read or
// write for an unknown reason, the unit is parked for 15 s.
//
// # Scheduling order
//
// A free slot goes to the queue with the lowest recent usage relative to its weight. Usage is
// tracked within a term only; each term starts from the current assignments. Within the queue, the
// slot goes to the owner with the lowest dominant share; see fair_share_resources.go. The following rules
// order the units of one owner.
//
// Within a class, the oldest unit goes first, to the worker with the most free slots. Classes are
// ordered by the submit time of their oldest unit, and each priority level makes a unit count as
// one day older. A class that fits on no worker never blocks another class. A unit whose spec has
// not been read yet blocks younger units, except those with a positive priority. After a cold
// start, unread units block for only about 300 ms. The units that have been read are then assigned
// while reading continues.
//
// Units with a limit per key take turns across their classes. A slot that such a unit would get goes to the key
// of the same priority that was served least recently, and then to that key's oldest unit; see key_turns.go.
//
// # Placement stages
//
// The next unit in scheduling order passes the stages in placement_stages.go:
//
//	checkKeyLimit    the unit's key has capacity
//	awaitOlderUnits  no older unit is unread
//	awaitElements    an array's element states are loaded
//	placeMultiNode   a multi-node unit gets all of its workers, or none
//	selectWorker     the class's limits allow a start, and a worker has room
//	checkFreeSlot    the worker has a free slot, or the unit may be prefetched
//	protectStarving  a starving unit that would be overtaken gets a reservation first
//	awaitFreshRead   the unit was read recently
//
// The stages decide with the table in admission.go, in which each row is a condition and its cause.
// [Board.Causes] reports the rows that reject a class, and [Board.DetailedReport] adds the row that rejects
// each worker. Suspects and the units of dead workers are placed earlier in the round.
//
// # Finding a worker
//
// A round visits only the workers that have changed; see worker_changes.go. Each worker keeps its
// capacity between rounds. Workers that are eligible for the same classes form a pool, and each pool
// keeps its available workers in a tree, most free slots first (capacity_tree.go). Placing a unit takes
// one search in each of its class's pools (worker_search.go). A class that fits nowhere is blocked
// until a worker in one of its pools gains capacity (blocked_classes.go).
//
// A reservation and the isolation of a suspect choose among a sample of about 64 eligible workers.
//
// # Guarantees
//
// All of a board's state can be rebuilt from ZooKeeper: a new board that receives the same
// listings makes the same decisions. A unit is assigned to one worker at a time, and only after
// it was read in the current term. A finished unit is never assigned, unless its status was
// written by hand within the last ten seconds.
//
// Another master may have run, edited or retried a task since a standby read it. Unwritten skips are
// therefore decided again in each term, and every pending task is read again; see takeover_test.go.
//
// The caller has three obligations. It executes moves only while the term lasts. It reports the
// result of every move and the answer to every question. It ends the term if the outcome of a
// move is unknown.
//
// # Cost
//
// A unit takes 43 pointer-free bytes, and 4 more in its class's ready queue. The search index adds about 2 bytes, and
// 4 for each name, label value, parent or dependency that few neighboring tasks share. A newly read unit
// also keeps a stale 4-byte entry in the queue of unread units until that entry reaches the head.
// A class takes about 500 bytes plus 32 for each of its pools, and there can be 65,535 classes at a
// time. A timer takes 24 bytes. Keys, and their tasks' amounts of keys and rate limits, create no classes.
//
// An assignment takes time in proportion to the number of its class's pools and to the logarithm of
// the number of workers. A round also takes time in proportion to the classes that compete for a slot
// or use a cluster-wide limit. These events visit all workers: a new term, the first use of a label or
// constraint, and adding or removing the limit of a resource that a class needs. TestLargeCluster,
// BenchmarkMixedTask and BenchmarkMassEvents measure the costs.
//
// A task's spec is read once before the task is assigned, and once more if the task has waited
// for over ten seconds. A standby reads the spec and status of every task that has waited for
// about a second, 64 at a time, so it has all classes when it takes over. After the takeover it
// reads those tasks again in the background. A new leader also reads the specs of assigned tasks.
package board
