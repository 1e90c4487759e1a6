// Package master decides which worker runs which task. Run several masters: one leads, the
// others stand by and take over at once when it goes.
//
//	m, err := master.New(master.Config{Coordinator: coordinator.Config{Servers: servers}})
//	if err != nil {
//		return err
//	}
//	return m.Run(ctx) // until ctx ends; then a standby takes over at once
//
// # The way of a task
//
//	/tasks  /workers  /assign     the tree
//	          │
//	          ▼ lists
//	       follower               follow.go: what changes, as facts
//	          │ facts                                            ┌──────────┐
//	          ▼                                                  ▼          │
//	        board                 board/: pure ──── questions ─► reader ────┤ answers
//	          │ moves             who gets what                  read.go    │
//	          ▼                                                             │
//	        writer                write.go: many moves, one multi ──────────┘ outcomes
//	          │
//	          ▼
//	     /assign/<worker>/<task>
//
// One loop at a time owns the board: that of the standby (candidate.go) or that of the
// leader (lead.go), which begins with takeover.go. Moves are written like this, each as a
// whole or not at all, many in one multi (operations.go; the last two by package history).
// Every multi begins with the check of the term:
//
//	Assign         check /workers/W · check /tasks/T · create /assign/W/T
//	Reassign       check /workers/W · delete /assign/dead/T · create T's attempt, lost · create /assign/W/T
//	Requeue        delete /assign/dead/T · create T's attempt, lost        nobody has room now, or T has to run alone
//	EndDead        [the same] · create T's status, dead                    it was lost with too many workers
//	EndLost        [the same] · create T's status, lost                    it must not run again
//	EndExpired     create T's status, expired                              it waits, and its time is over
//	Skip           create T's attempt, skipped · create T's status         a task before it ended in the wrong way
//	Unassign       delete /assign/W/T                                      T has ended, is deleted, or with another
//	RemoveList     delete /assign/dead
//	Deregister     delete /workers/dead                                    its session has not ended yet
//	Cancel         [delete /assign/W/T · create T's attempt, cancelled] · create T's status · create the directive's
//	CancelRunning  delete /assign/W/T · create /assign/W/T.cancel          W ends the attempt and T
//	CancelLost     delete /assign/dead/T.cancel · create T's attempt, cancelled · create T's status
//	Confirm        create the directive's status                           T is cancelled
//	Hold, Release  [delete T's held] · create it · create the directive's status
//	Refuse         create T's attempt, failed · create T's status          a directive, or a task that requires what nobody knows
//	SaveElements   delete parts of T · set or create T's progress-n, results-n, progress
//	EndElements    create /assign/W/T.10-20.cancel for each W              W ends these elements of an array
//	EndArray       create T's attempt, with the counts · create T's status
//	Retire         set /history · set or create /history/n · delete what is below T · delete T
//	TrimHistory    set /history · delete /history/n
//
// With a status that is a failure, the task's hook is created, too (hooks.go).
//
// Schedules have a loop of their own (schedules.go, schedules_follow.go), which asks package
// [github.com/mwqueue/mw/master/schedule] what to do. Of a task that it has made, the board
// hears as of any other.
//
// An array is assigned as ranges of its elements, /assign/W/T.100-199. What workers report of these is
// followed as long as the array is under way (arrays.go).
//
// The package has many files because each loop and each step of this way has its own.
//
// # What is promised
//
// No state lives only in memory. A board is made from the tree, and a new term reads each
// task that may not have ended once before it assigns it: does it have a status, how many
// attempts, how many of its workers died?
//
// A task is in the list of at most one worker, as far as masters go. Within a term the
// board sees to it. Between terms the fence does: a term first makes every write of
// earlier terms impossible, and then lists all assignments. A write whose answer was lost
// may still be carried out, so it ends the term.
//
// Masters notice that a worker has died, and a standby that the active master has, before
// their sessions end: see package [github.com/mwqueue/mw/direct] and direct.go.
//
// Queues share free slots by their weights. Within a queue, tasks are assigned the oldest
// first, where a level of priority counts like a day, each to the worker with the most free
// slots. A worker that completes tasks quickly is given more than it has slots, as much as it
// should complete within 100 ms, and twice that each time it has run out of them. The tasks of
// a worker that died go before those that wait, and away from where they died if there is a
// choice. A task with which MaxLost workers were lost becomes "dead". Attempts that were
// interrupted, or tasks handed back, are not counted.
//
// A worker that dies takes all its tasks with it, whichever of them was to blame. So that
// no task becomes dead because of another,
//
//   - the first loss always counts, but later ones only if the assignment says that its
//     command was started (see [task.Assignment]): one that was not is assigned anew, as
//     the same attempt;
//   - a task that was lost twice is a suspect and runs alone, on a worker that has nothing
//     else. Only when it was alone do further losses count; otherwise the attempt is
//     interrupted. Suspects and others share the workers by turns, see board/suspects.go;
//   - when many workers die at once, the first two attempts are interrupted, see board/storm.go.
//
// A task with a control is for the master itself. It is found at once, however many tasks
// wait before it. If it cannot be carried out, its status is "failed" and its attempt says
// why. So it is with a task that requires what neither this master nor an earlier one
// knows.
//
// Each key that a caller gave to a task has a znode. Where the client made none, as those of
// the first release, the master does. When a task goes into the history, its key names it; when
// the history forgets the task, the key goes. See package [github.com/mwqueue/mw/master/keys].
//
// Ended tasks keep their znodes for an hour (Retention), unless there are more than 10,000
// (RetainTasks), but for five seconds at least. While 200 a second end, up to 10,000 more
// stay, so that a burst has the service for itself. Then they go into the history: 256
// of them share a znode there, so they go together where they can, and a znode is written two or
// three times. That and the deletion of their own znodes is one multi. The history keeps them
// for 30 days (History), and 100,000 of them (HistoryTasks, HistoryBytes). Of all this a
// master holds the numbers of the blocks, and reads them only when the first task goes. Arrays keep
// their znodes for these 30 days, and go earlier only if they take more than 64 MiB.
//
// # Roles played by hand
//
// A person can play every role. While somebody else holds /master, ours stands by. It
// honours assignments that a person made, with or without data. A worker registered as
// "host:port" has one slot and is given nothing ahead; when it writes a task's status and
// nothing else, the master removes the assignment. A status written by hand ends a task
// that waits. What is put below an assignment is deleted together with it.
//
// # What it costs
//
// A task costs one read before it is assigned and one after it has left its worker's list,
// and a multi costs one write for up to 120 tasks. On its way into the history it costs
// three more reads. A waiting or ended task takes about 45 bytes of memory. Nothing is read or
// written while nothing happens, but for one listing of each followed path a minute. While
// /tasks is long, only what is new in it is read, until something else changes there. What a
// standby reads is in the doc of the board.
//
// # Over HTTP
//
//	GET /healthz      200 and the role; 503 without a session
//	GET /api/board    a [View] as JSON: role, term, counts, workers, last moves
//	everything else   the page of package web, if there is one: see [Master.ServePage]
//
// The request must name the server by an IP address, as localhost, by the name of
// its machine, or by the name it listens on or is advertised by; else the answer
// is 421.
//
// Clients of ours ask over direct connections, which only who may read the tree can open:
//
//	GET /tasks?name=NAME&below=N    which tasks may have that name
//	GET /queues                     the queues, and how many tasks each has
//	GET /limits                     what is in use of each limit
//	GET /place?task=N               how many tasks of its queue go before it
//	GET /ends?since=MS              which tasks have ended since a time
//	GET /board                      the same as /api/board, for the pages of standbys
package master
