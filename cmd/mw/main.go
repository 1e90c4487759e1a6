// Command mw is the distributed task queue and its coordination server.
//
// This package holds the list of commands (app.go) and the commands that describe the whole
// program: help, completion and version. The other commands are in the packages under internal.
// Each command is in a file named after it, such as submit.go or server_backup.go.
//
//	submitcmd    submit, each, cron
//	taskcmd      ps, top, status, explain, events, wait, logs, results, report, files, cancel, retry, hold, release
//	clustercmd   workers, drain, undrain, queue, limit
//	daemoncmd    dev, master, worker, guard
//	servercmd    server, doctor
//	accesscmd    access
//	zkcmd        zk, lock
//	benchcmd     bench
//
// The command packages do not import each other. They share these packages:
//
//	cmdline      flags, argument parsing, output formats, errors and exit codes
//	connect      connections to the coordination service
//	console      terminal output
//	interrupt    signal handling
//	view         text and JSON forms of tasks and workers
//	foreground   waiting for tasks and relaying their output
//	daemon       listen addresses and data directories
//	completion   shell completion scripts
//
// The scripts in testdata/script specify the commands' behavior. The scripts in testdata/manual
// run the examples of the manual.
package main

import (
	"context"
	"os"
	"os/signal"
	"runtime"
	"syscall"
	_ "time/tzdata" // for machines without time zones

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
)

func main() { exitAfter(run) }

// run is main with an exit status, so that deferred calls are made.
func run() int {
	ctx, stop := interrupt.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return cmdline.ReportError(os.Stderr, ctx, runLine(ctx, os.Args))
}

// As process 1 of a container, mw is given each process there whose parent has ended,
// and must reap it. It must not reap the children that it has started itself, as
// somebody else waits for them. The kernel tells them apart: orphans belong to the first
// thread, other children to the thread that has started them. So main keeps the first
// thread to itself and starts nothing on it.

func init() {
	if os.Getpid() == 1 {
		runtime.LockOSThread() // gives main the first thread
	}
}

// exitAfter ends the program with the exit status that run returns. Process 1 reaps
// orphans meanwhile.
func exitAfter(run func() int) {
	if os.Getpid() != 1 {
		os.Exit(run())
	}
	go func() { os.Exit(run()) }()
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	for {
		const ofThisThread = 0x20000000 // __WNOTHREAD, see wait4(2)
		if _, err := syscall.Wait4(-1, nil, ofThisThread, nil); err == syscall.ECHILD {
			<-ended
		}
	}
}
