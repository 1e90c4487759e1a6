// Package library implements package mw, which adds the typed and documented API.
//
//	client*.go      connections, and the identity with which a handler submits
//	child_tasks.go  submits, sends and waits, which a later attempt of a handler does not repeat
//	attempt.go      the state and the context of one run of a handler
//	worker.go       the life cycle of a worker
//	remote_*.go     the worker over the HTTP API; remote_worker.go has the overview
//	durable_*.go    durable functions, on top of package journal
//
// The tests in this directory exercise both packages, through the API of package mw.
package library
