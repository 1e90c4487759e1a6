// Package mwtest helps you test programs that use mw.
//
// A unit test needs these functions:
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
package mwtest
