// Package upgrade lists and builds mw's releases, and tests upgrades from them.
//
// docs/internals/compatibility.md states what a release promises. The file releases.txt lists the releases, and
// docs/internals/releasing.md describes how to add one.
//
// # Stored data
//
// The directory testdata/RELEASE holds recordings: data that the release's own code has written. The tests open each
// recording with the working tree, and finish its work. With -record, the same tests write the recordings.
//
//	server, member      data directories of a standalone server and of an ensemble member
//	queue               a queue that was killed with tasks in every state
//	features            a queue with arrays, idempotency keys, history, schedules and limits
//	worker              the data directory of that queue's worker
//	access              access files and their authority, with keys that exist only for these tests
//	owned, blobs        a queue with tokens, secrets and a workflow, and its blob store
//	durable             a queue with journals in three languages, Python's envelopes, order keys and usage
//	declared            a queue with the journals of declared functions in Go and Python
//	operated            a queue with stored definitions, a removed owner and disconnected attempts
//	pipelines           a queue with runs and schedules of version 2 workflows, and its blob store
//	typescript          a queue with published state and TypeScript journals
//	busy                a queue with kept failures, receipts, schedules with a source, an interrupted array,
//	                    and the journal of a lookup by key
//	keys                a queue with idempotency keys, and with plain tasks that wait for their children
//	version1            a queue with runs and schedules of version 1 workflows
//	streams             a queue with the streams of finished and suspended tasks
//	sign-in             a queue with the settings of single sign-on, and people's tokens
//	python-calls        a queue with Python calls, their results, keys and children
//	python-workflows    a queue with schedules from Python's workflow builder
//	django-outbox.sql   the outbox table of a Django project
//	chart               the Helm chart's defaults and schema, and values files that it accepts
//	outbox.sqlite       an outbox table; checked by a test in internal/testing/outboxtest
//	hosts               the directories of hosts of "mw cluster"; since 1.5.0, one host is temporary
//	isolated-host       an archive of root's host, whose owners have their own Unix accounts
//
// Tests in python/tests and typescript/test finish the tasks of their languages. A release omits a recording whose
// format it has not changed, and unchanged_formats.txt lists those recordings. A go.mod file excludes testdata from
// mw's module, so the tests need a checkout of the repository.
//
// The directory program is a separate module with Go programs that build with the library of a release or of the
// working tree.
//
// # The previous release
//
// The tests named TestInteropPreviousRelease… take the newest release from the Git history. They run its servers,
// masters, workers and clients together with those of the working tree, and upgrade its cluster under load.
// The packages clustertest and testbed have further tests of that name. A build takes minutes, so no test that CI
// runs may call [Program].
//
// TestInteropPreviousReleaseManual copies the working tree, replaces its manual and its examples with those of the
// previous release, and runs the manual's tests in the copy. An example may fail only if it is listed as an exception,
// with a phrase from its upgrade step in the changelog. An exception whose example passes fails the test.
package upgrade
