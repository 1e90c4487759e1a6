// Command peers benchmarks mw against other task queues. All queues run on this machine, one after
// another, and each is configured to sync a task to disk before it acknowledges it.
//
//	make bench-queue
//	go run . -queues mw,nats -figures single,latency -rounds 1
//
// The command is a separate module, so that mw does not depend on other queues' clients. It
// requires Linux, because it reads CPU times from /proc.
//
// # Method
//
// Each trial starts new processes in an empty directory. This process is the client, with 16
// concurrent submitters. The worker is a separate process that runs 10 no-op tasks concurrently,
// with the same GOMAXPROCS as an mw worker. Servers listen on loopback. A task counts as done when
// the queue has confirmed its completion to the worker. If a queue sends no confirmation, the task
// counts as done when the worker sends its acknowledgement. Each queue's file states which rule
// applies.
//
// The sustained rate follows a first run of -tasks tasks without a pause. For mw, the load continues until
// the history is full, and only then does the measurement start. The figure "single" is from a new cluster.
//
// The figure "latency" runs one task after another without a pause. The figure "paced" starts 100 tasks per second.
//
// The figure "calls" has -callers callers, each of which waits for its result. For the figure "drain", the worker starts
// when -waiting tasks have been submitted.
//
// The queues whose names end in "-token" run mw as "mw cluster" does: the servers and the master use mTLS, and the
// client and the worker use package mw over HTTPS, with tokens.
// "mw-access" is the same program on the same cluster, but connects directly, with an access file. The other kinds of mw
// use the packages submit and worker, without TLS.
//
// The queues whose names contain "-three" run three servers with three replicas. Clients of NATS and
// RabbitMQ connect to the queue's leader, and clients of mw connect to any member. A trial of NATS
// or RabbitMQ fails unless all three replicas are up to date at its end.
//
// On a virtual machine, the table also shows CPU steal time. More than 2% of steal makes a queue
// look slower than it is. A noisy trial is therefore repeated, up to -tries times in total, and the
// trial with the least steal is used regardless of its results. Latency, sets and the rate with a
// backlog are repeated without restarting the queue.
//
// # Workloads
//
// The flag -mode selects a workload instead of the comparison of no-op tasks. Each workload prints
// its method below its table.
//
//	utilization   the share of busy slots, with tasks of 10 ms, 100 ms and 1 s and mixed resources
//	workflow      workflows of 10,000 steps in three shapes
//	commands      short commands on mw, Slurm, GNU parallel and Dask
//	durable       functions with three durable steps on mw, DBOS and Restate
//
// # Structure
//
//	main ── compare ──► start server and worker      mw.go, nats.go, …
//	                    measure single, batch, …     throughput_latency.go
//	                    stop                         trial_processes.go
//	     └─ workload ─► one trial per column         workload*.go
package main
