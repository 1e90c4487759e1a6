// Package storm is the server's chaos test. It runs ensembles of real server processes, injects
// random process, disk and network faults, and checks the clients' operations with package history.
//
//	make storm FAULTS=200 SEED=7
//
// All traffic passes through proxies: there is one for each ordered pair of members, and one
// between the clients and each member. Every member's configuration points at its own proxies. The
// test can therefore block traffic in one or both directions, delay it, or reset connections. It
// also kills, suspends and restarts processes, wipes data directories, and fills disks if it can
// mount file systems. It does not simulate a hanging disk; the simulation tests of package zkserver
// cover that fault.
//
// The clients use go-zookeeper and kazoo. They write, read, wait for watch events, and hold
// ephemeral znodes. If the random seed is an odd number, the servers use linearizable reads and the
// clients do not call sync. After the last fault, all members must converge to the same tree,
// including each znode's zxids and times.
//
// One more client uses mw's own library and awaits a chain of znodes, as the master awaits the steps of a workflow.
// Every await must be answered, and only with data that the final tree contains.
//
// The test can also run against Apache ZooKeeper, to show that the checks have no false positives.
// The seed determines the faults but not the scheduling of the processes, so runs with the same
// seed are similar but not identical.
package storm
