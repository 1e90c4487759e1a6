// Package upgrade tests the working tree for compatibility with mw's releases.
//
// # Recordings
//
// The directory testdata/RELEASE holds files that were written by that release's own code. The
// tests check the working tree against them:
//
//	api.txt             exported Go names of every importable package; see internal/testing/upgrade/api
//	python-api.txt      names and signatures of the Python package; checked by a test in python/tests
//	typescript-api.txt  names and types of the Node.js package; checked by a test in typescript/test
//	commandlines.txt    commands, flags and environment variables; checked by a test of cmd/mw
//	interfaces.txt      JSON fields, exit codes, HTTP routes, and metrics of masters and workers
//	operators.txt       the server's metrics, four-letter words and AdminServer fields
//	server, member      data directories of a standalone server and of an ensemble member
//	queue               a queue that was killed with tasks in every state
//	features            a queue with arrays, idempotency keys, history, schedules and limits
//	worker              the data directory of that queue's worker
//	access              access files and their authority, with keys that exist only for these tests
//	openapi.json        the contract of the HTTP API
//	owned, blobs        a queue with tokens, secrets and a workflow, and its blob store
//	durable             a queue with journals in three languages, Python's envelopes, order keys and usage;
//	                    the Python tasks are finished by a test in python/tests
//	declared            a queue with the journals of declared functions in Go and Python
//	operated            a queue with stored definitions, a removed owner and disconnected attempts
//	pipelines           a queue with runs and schedules of version 2 workflows, and its blob store
//	typescript          a queue with published state and TypeScript journals, which a test in typescript/test finishes
//	busy                a queue with kept failures, receipts, schedules with a source, an interrupted array,
//	                    and the journal of a lookup by key
//	chart               the Helm chart's defaults and schema, and values files that it accepts
//	outbox.sqlite       an outbox table; checked by a test in internal/testing/outboxtest
//	hosts               the directories of hosts of "mw cluster"; since 1.5.0, one host is temporary
//	isolated-host       an archive of root's host, whose owners have their own Unix accounts
//
// A release omits a recording whose format it has not changed. The file unchanged_formats.txt lists those recordings.
//
// The recordings pin names and data. They do not pin sentences that are meant for people.
// A go.mod file excludes testdata from mw's module, so the tests need a checkout of the repository.
//
// The directory program is a separate module that uses mw's packages as a user's program would.
//
// # The releases' own tests
//
// TestLongReleasedScripts in cmd/mw runs the CLI scripts of the latest release against the working tree, and
// python/tests/test_released_tests.py runs its Python tests. Both take the files from the Git history.
// "make nightly" adds the earlier releases since 1.2.0.
// The file changed_expectations.txt lists the expectations that differ on purpose.
//
// # The upgrade guide
//
// The guide has a table of the changes that programs of 1.2.0 may need. Each row has a test that shows the wrong
// result with 1.2.0, and the effect of the change with the working tree. "make interop AREA=UpgradeGuide" runs them.
//
// # Mixed versions
//
// Other tests build a release from the Git history and run its servers, masters, workers and
// clients together with those of the working tree. A build takes long, so "make long" covers
// only the latest release, and "make interop" covers the earlier ones. The application in program/tokens
// runs with the Go library of the latest release and the master of the working tree, and the reverse.
//
// # What is promised
//
// Every exported name outside internal/, cmd/ and examples/ keeps its type, and every constant
// keeps its value. A type may move if it leaves an alias. An interface that programs can
// implement does not gain methods. A comparable struct stays comparable. Structs may gain
// fields, so struct literals without field names are not covered.
//
// The file raised_requirements.txt gives the reason for each requirement that go.mod has raised or added since the
// latest release.
//
// # Recording a release
//
// The file releases.txt lists the releases. docs/internals/releasing.md describes how to add one.
package upgrade
