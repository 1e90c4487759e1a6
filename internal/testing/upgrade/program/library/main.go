// Command library is an application that was written for 1.6.0. Do not adapt it to later changes: the recordings hold
// its workflows, schedules, idempotency keys and streams.
//
// Usage:
//
//	library work             run a worker
//	library schedule CRON    store the schedule "go-schedule"
//	library submit PREFIX    submit a held task, array and workflow with idempotency keys, and print their IDs
//	library emit             submit the tasks that have streams
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/mwqueue/mw"
)

var client *mw.Client

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var err error
	if client, err = mw.Open(mw.ClientConfig{}); err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	switch os.Args[1] {
	case "work":
		err = work(ctx)
	case "schedule":
		err = newReport("go-schedule").Schedule(ctx, client, "go-schedule", mw.Cron(os.Args[2], time.UTC))
	case "submit":
		err = printSubmitted(ctx, os.Args[2])
	case "emit":
		err = submitEmitters(ctx)
	default:
		err = errors.New("unknown command")
	}
	if err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func work(ctx context.Context) error {
	mux := mw.NewMux()
	handleReport(mux)
	handleEmitters(mux)
	parent.Handle(mux, awaitChildren)
	return mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 4, Grace: time.Millisecond}).Run(ctx)
}

// logStep appends a line to the file in STEP_LOG. The variable is not set during a recording.
func logStep(line string) error {
	if os.Getenv("STEP_LOG") == "" {
		return nil
	}
	f, err := os.OpenFile(os.Getenv("STEP_LOG"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, line)
	return errors.Join(err, f.Close())
}
