// Package costs holds the test of the queue's cost budgets: ZooKeeper requests, HTTP requests, logged bytes and
// allocations per task, array element, workflow step and durable function. It also counts the transactions that
// the server rejects while three masters submit unrelated tasks, and the bytes that listings, searches, the usage
// and the steps of a workflow read beside a backlog. To print the current costs, run:
//
//	go test -v ./internal/testing/costs
//
// The tests have their own package, because allocations can only be counted for a whole process.
package costs
