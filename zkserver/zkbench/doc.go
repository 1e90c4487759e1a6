// Package zkbench benchmarks mw's server against Apache ZooKeeper. The same client sends the same
// requests to both servers alternately, in one run on one machine.
// This package is part of mw's implementation, and may change in any release.
//
//	report, err := zkbench.Run(ctx, zkbench.Config{Program: "bin/mw"}, progress)
//
// Each row of the report is measured in several rounds. A round measures both servers back to back,
// and their order alternates between rounds. The report shows each server's median and the ratio of
// the medians, because absolute numbers depend more on the machine than on the server.
//
// Both servers run as separate processes with their default settings, so every write is synced
// before it is acknowledged. Only the connection limits are raised. Apache ZooKeeper uses the JVM's
// default heap size; [Config].Apache selects its version. The client runs in this process and
// competes for the same CPUs, so the ratios understate the difference between the servers.
//
// # Rows
//
// Each row of the report measures one operation with one load shape. A shape is the number of
// connections × the number of requests in flight on each. The load is a closed loop: each reply
// triggers the next request. Values are 100 bytes long. A "multi" contains 100 creates, and "mix"
// sends nine getData requests for each setData request.
//
// A JVM starts slowly, so before each row Apache ZooKeeper runs the operation for [Config].WarmUp
// on 64 connections. The warm-up deletes the znodes that it creates. Both servers then run one
// unmeasured round.
//
// Two pairs of rows show how snapshots affect write latency. They use a tree with a fifth of
// [Config].Znodes, and compare servers that take snapshots continuously with servers that take
// none. A server with faster snapshots writes more of them, and the client competes with them for
// CPU time.
//
// # Ensembles
//
// [RunEnsemble] measures ensembles of three servers. Writes go to all members, and reads go to the
// followers. It also measures leader failover with two clients that write sequentially and
// reconnect immediately: one is connected to a follower, and the other to the leader.
package zkbench
