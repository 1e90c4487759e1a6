// Command steps is a worker for a durable function with five steps. It also builds with the previous release.
// The files steps.py and typescript/test/programs/steps.js have the same function.
//
// Each execution of a step returns a random value. The function appends these lines to the file in STEP_LOG:
//
//	ran NUMBER STEP VALUE WORKER   when an execution begins
//	got NUMBER STEP VALUE WORKER   when the library has returned the step's value
//
// A function with a negative number sleeps first, which a master refuses for an at-most-once task.
package main

import (
	"context"
	"crypto/rand"
	"log"
	"os"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/coordinator"
)

func main() {
	stepLog, err := os.OpenFile(os.Getenv("STEP_LOG"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		log.Fatal(err)
	}
	client, err := mw.Open(mw.ClientConfig{Coordinator: coordinator.Config{SessionTimeout: 10 * time.Second}}) // the lease
	if err != nil {
		log.Fatal(err)
	}
	cfg := mw.WorkerConfig{Client: client, Mux: mw.NewMux(), Slots: 25}
	cfg.Worker.Name = os.Getenv("WORKER")
	mw.Define[int, []string]("steps", mw.Durable()).Handle(cfg.Mux, function{log.New(stepLog, "", 0), cfg.Worker.Name}.run)
	log.Fatal(mw.NewWorker(cfg).Run(context.Background()))
}

type function struct {
	log    *log.Logger
	worker string
}

func (f function) run(ctx context.Context, number int) (values []string, _ error) {
	if number < 0 {
		if err := mw.Sleep(ctx, "refused", time.Hour); err != nil {
			return nil, err
		}
	}
	for _, step := range []string{"a", "b", "c", "d", "e"} {
		value, err := mw.Step(ctx, step, func(context.Context) (string, error) {
			value := rand.Text()
			f.log.Println("ran", number, step, value, f.worker)
			time.Sleep(10 * time.Millisecond)
			return value, nil
		})
		if err != nil {
			return nil, err
		}
		f.log.Println("got", number, step, value, f.worker)
		values = append(values, value)
	}
	return values, nil
}
