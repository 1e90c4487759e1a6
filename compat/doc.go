// Package compat tests the working tree for compatibility with mw's releases.
// This package is part of mw's implementation and is not meant for users. Its exported names are kept for compatibility.
//
// # Recordings
//
// The directory testdata/RELEASE holds files that were written by that release's own code. The
// tests check the working tree against them:
//
//	api.txt           exported Go names of every importable package; see compat/api
//	python-api.txt    names and signatures of the Python package; checked by a test in python/tests
//	commandlines.txt  commands, flags and environment variables; checked by a test of cmd/mw
//	interfaces.txt    JSON fields, exit codes, HTTP routes, and metrics of masters and workers
//	operators.txt     the server's metrics, four-letter words and AdminServer fields
//	server, member    data directories of a standalone server and of an ensemble member
//	queue             a queue that was killed with tasks in every state
//	features          a queue with arrays, idempotency keys, history, schedules and limits
//	worker            the data directory of that queue's worker
//	access            access files and their authority, with keys that exist only for these tests
//	openapi.json      the contract of the HTTP API
//	owned, blobs      a queue with tokens, secrets and a workflow, and its blob store
//
// The recordings pin names and data. They do not pin sentences that are meant for people.
//
// The directory program is a separate module that uses mw's packages as a user's program would.
//
// # Mixed versions
//
// Other tests build a release from the Git history and run its servers, masters, workers and
// clients together with those of the working tree. A build takes long, so "make long" covers
// only the latest release, and "make interop" covers the earlier ones.
//
// # What is promised
//
// Every exported name outside internal/, cmd/ and examples/ keeps its type, and every constant
// keeps its value. A type may move if it leaves an alias. An interface that programs can
// implement does not gain methods. A comparable struct stays comparable. Structs may gain
// fields, so struct literals without field names are not covered.
//
// # Recording a release
//
// Append the release's commit to the list of releases in cluster_harness_test.go, empty
// api/additions.txt, and run:
//
//	go test -count=1 ./compat ./compat/api -record COMMIT
//	PYTHONPATH=python/src python3 python/tests/public_api.py > compat/testdata/COMMIT/python-api.txt
package compat
