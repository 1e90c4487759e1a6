// Package clustertest runs servers, masters and workers as real processes, which a test can kill, pause and restart.
// [ReadRecords] and [NewAudit] then check what was recorded in ZooKeeper.
//
//	c, err := clustertest.Start(clustertest.Config{Binary: "bin/mw", Dir: t.TempDir()})
//	defer c.Close()
//	m, err := c.StartMaster("m1")
//	w, err := c.StartWorker("w1", 2)
//	w.Kill() // kill -9: the master reassigns the worker's tasks
//
// Set Config.Members to 3 to run an ensemble of three servers; [Cluster.Members] returns their
// processes. Set Config.Servers to use an existing ZooKeeper ensemble instead.
//
// The demo, the chaos test and the end-to-end tests are built on [Cluster].
package clustertest
