// Package workerhealth keeps a broken worker from failing the whole queue. Such a worker attracts
// tasks, because a failure frees its slot immediately.
//
// The worker and the master each have a part:
//
//   - The worker counts consecutive quick failures in a [Streak]. After [StreakLimit] of them, it
//     stops starting tasks and reports that it is failing. The worker must do this itself, because
//     it could fail many prefetched tasks before the master reads the first result.
//   - The master's [Monitor] decides whether the worker or the tasks are at fault, by comparing the
//     worker with its peers. It publishes the result as a [Record].
//
// A worker moves through these states:
//
//	Healthy ── is failing ──► Suspect ── fails a task that succeeds elsewhere  ──► Quarantined
//	   ▲                         │                                                     │
//	   └──── a task succeeds ────┴─────────────────────────────────────────────────────┘
//
// The package does no I/O and reads no clock.
package workerhealth
