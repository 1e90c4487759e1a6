// Package task defines task IDs, the records that clients, masters and workers store in ZooKeeper,
// and the paths of those records. The package does no I/O, reads no clock and imports no other mw
// package.
//
//	spec := task.Spec{Shell: "make test", Timeout: task.Duration(time.Minute)}
//	if err := spec.Validate(); err != nil { … }
//	data := spec.Encode()               // the data of a znode below /tasks
//	spec, err := task.ParseSpec(data)   // also accepts a bare command: "make test"
//	path := task.StatusPath("task-0000000042")
//
// # Records
//
//	/master                           the active master's address
//	/workers/<instance>               Registration
//	/tasks                            Keyed: how complete the index in /keys is
//	/tasks/task-0000000042            Spec; immutable
//	/tasks/task-0000000042/attempt-1  Attempt; one per finished attempt
//	/tasks/task-0000000042/status     Status; created once, last
//	/assign                           Term of the active master
//	/assign/<instance>/task-…42       Assignment: this worker must run this task
//	/keys/<hash>                      Key: maps an idempotency key to its task
//	/queues/<name>                    Queue: the queue's settings
//	/history/0                        History: up to 256 archived tasks
//
// Each record has a Parse function and an Encode or Update method. Parse functions also accept the
// short forms that a person would type into a ZooKeeper client. Most of them return no error and
// leave malformed fields zero. Readers ignore unknown fields, so a spec lists the features that
// must not be ignored in [Spec].Requires.
//
// docs/internals/znodes.md specifies the same records for programs in other languages. A new field must be
// documented there, and needs omitempty or omitzero so that the encoding of existing records does
// not change.
package task
