// Package soak holds the soak test, which runs a cluster of real processes under a light load and
// random faults. The test runs only on Linux, and only if it is given a duration:
//
//	make build
//	go test ./internal/testing/soak -run TestSoak -v -timeout 0 -args -duration 1h
//
// The cluster has three servers, two masters, four worker processes and a Go worker, all with
// access files, and a remote Go worker with a token. A random scenario starts every two seconds, and a
// random fault occurs about every 25 seconds: SIGKILL, SIGTERM, SIGSTOP or a worker's reload. The flag
// -seed repeats both sequences, but not their timing.
//
// # Checks
//
//   - Every scenario's tasks reach the expected final states, with the expected results.
//   - A schedule submits exactly one task per due time.
//   - A removed task leaves no journal, and a finished parent releases its children.
//   - No process exits unless the test ends it.
//   - Memory, goroutines, file descriptors, znodes and disk use reach a plateau; see [Growth].
//
// A restart would hide a leak, so one server, one master and one worker are paused but never
// restarted. Their memory, goroutines and descriptors are the ones that count. A run of less than
// an hour only prints the measurements, because the servers' log caches take up to 30 minutes to fill.
//
// The audit log and the records of webhooks, removals and worker deaths have fixed limits that an hour
// does not reach. The test checks those limits instead of a plateau.
//
// # Features that the test omits
//
// The test does not use containers, GPUs, memory limits, --run-as, --pty, S3, the autoscaler,
// Python workers, the Slurm commands other than srun, traces, locks, backups, credential
// rotation, membership changes, mixed versions or Apache ZooKeeper. It injects no network partitions
// and no disk faults, and it never has two faults at the same time.
package soak
