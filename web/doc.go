// Package web is the web UI that every master serves. It shows tasks with their attempts and
// output, workers, queues, limits, schedules, the coordination servers and their znodes. This
// package is part of mw's implementation and is not meant for users. Its exported names are kept
// for compatibility.
//
//	page, err := web.New(web.Config{Board: m.View, Coordinator: service, Addr: m.Addr().String(), Tell: print})
//	m.ServePage(page)
//
// # Data flow
//
//	browser  ◄── /page/live: counts, workers, the last hour ── [master.View]
//	         ◄── /page/tasks, /page/task, … ── [ops.Queue] ◄── ZooKeeper
//	         ──► POST /page/do ── [ops.Queue] ──► ZooKeeper ──► active master
//
// While a browser is connected, one shared poller reads the master's counts up to 20 times per
// second, and changes are pushed to all browsers. Each browser then reloads its current page.
// Reloads are cheap, because task lists are paginated, 50 tasks at a time.
//
// A standby master serves the same UI. Actions are written to ZooKeeper, where the active master
// picks them up.
//
// # Security
//
// The UI's URL contains a one-time key, which the server exchanges for a session cookie and then
// replaces. Cross-origin requests are rejected, even with a valid cookie. GET requests change
// nothing. The Content Security Policy allows only the embedded scripts and forbids turning strings
// into markup, so task names and output stay text. The UI contacts no other host.
//
// The directory page/ holds the browser code. It uses no framework and needs no build step.
package web
