// Package mwtest helps you test programs that use mw.
//
// A unit test needs only these functions:
//
//   - [New] starts a complete queue inside the test process, with a worker for your handlers.
//   - [Queue.Client] returns the client for the code under test.
//   - [Queue.Drain] runs the queue until all tasks have ended.
//   - [Queue.Failed] returns the tasks that did not succeed.
//   - [Submitted] returns the arguments of a kind's tasks.
//   - [Queue.Advance] moves the clock.
//   - [Queue.SkipSleep] ends the sleep of one durable function.
//   - [Queue.StartWorker] adds a worker.
//   - [Queue.KillWorker] simulates a crash.
//   - [Queue.LoseSession] simulates a long network outage.
//
// The queue uses no sockets and runs in virtual time, so an hour of retry backoff passes in milliseconds.
//
//	func TestThumbnailsAreTriedAgain(t *testing.T) {
//		synctest.Test(t, func(t *testing.T) {
//			q := mwtest.New(t, mux)
//			task, err := Resize.Submit(t.Context(), q.Client(), Image{"cat.png"})
//			…
//			q.Drain() // until all tasks have ended
//			for _, failed := range q.Failed() {
//				t.Error(failed)
//			}
//		})
//	}
//
// Virtual time advances while the test and all handlers are blocked. It does not advance while one
// of them waits for real network I/O, so give handlers an http.Client with a fake Transport. After
// [Queue.Advance] or [Queue.Drain] returns, the test can safely read data that handlers wrote.
//
// # Real processes
//
// The rest of the package is for tests of whole clusters.
// [Start] runs servers, masters and workers as real processes that a test can kill, pause and
// restart. [ReadRecords] and [NewAudit] then check what was recorded in ZooKeeper.
//
//	c, err := mwtest.Start(mwtest.Config{Binary: "bin/mw", Dir: t.TempDir()})
//	defer c.Close()
//	m, err := c.StartMaster("m1")
//	w, err := c.StartWorker("w1", 2)
//	w.Kill() // kill -9: the master reassigns the worker's tasks
//
// Set Config.Members to 3 to run an ensemble of three servers; [Cluster.Members] returns their
// processes. Set Config.Servers to use an existing ZooKeeper ensemble instead.
//
// mw's own demo, chaos test and end-to-end tests are built on [Cluster].
package mwtest
