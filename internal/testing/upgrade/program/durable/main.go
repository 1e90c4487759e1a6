// Command durable is a worker for a durable function that was written for 1.2.0. Do not adapt it to later
// changes: the recordings in internal/testing/upgrade/testdata hold its journals.
//
// The function is also in internal/testing/upgrade/durable_data_upgrade_test.go, for the shell, and in
// python/tests/released_functions.py.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/mwqueue/mw"
)

type order struct {
	Name    string `json:"name"`
	Mailbox string `json:"mailbox"`
	CoolOff int    `json:"cool_off"` // in seconds
}

var (
	client *mw.Client
	pack   = mw.Define[string, string]("go-pack")

	errDeclined = errors.New("declined")
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	var err error
	if client, err = mw.Open(mw.ClientConfig{}); err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	mux := mw.NewMux()
	mw.Define[order, string]("go-fulfil", deployedOptions()...).Handle(mux, fulfil)
	pack.Handle(mux, func(_ context.Context, name string) (string, error) { return "packed", logStep(name, "pack") })
	handleDeclared(mux)
	follow.Handle(mux, followKey)
	if err := mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux, Slots: 6}).Run(ctx); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

// logStep appends to the file in STEP_LOG. The variable is not set during a recording.
func logStep(task, step string) error {
	if os.Getenv("STEP_LOG") == "" {
		return nil
	}
	f, err := os.OpenFile(os.Getenv("STEP_LOG"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, task, step)
	return errors.Join(err, f.Close())
}

func fulfil(ctx context.Context, o order) (string, error) {
	step := func(name, result string, failure error) (string, error) {
		return mw.Step(ctx, name, func(context.Context) (string, error) {
			if err := logStep(o.Name, name); err != nil {
				return "", err
			}
			return result, failure
		})
	}
	orWord := func(value string, err, expected error, word string) (string, error) {
		if errors.Is(err, expected) {
			return word, nil
		}
		return value, err
	}
	operations := []func() (string, error){
		func() (string, error) { return step("charge", "receipt", nil) },
		func() (string, error) {
			scan, err := step("scan", strings.Repeat("x", 5000), nil)
			return fmt.Sprint(len(scan)), err
		},
		func() (string, error) { return step("item", "a", nil) },
		func() (string, error) { return step("item", "b", nil) },
		func() (string, error) {
			value, err := step("reserve", "", errDeclined)
			return orWord(value, err, errDeclined, "declined")
		},
		func() (string, error) {
			child, err := pack.Submit(ctx, client, o.Name)
			if err != nil {
				return "", err
			}
			return child.Wait(ctx)
		},
		func() (string, error) { return "sent", client.Send(ctx, o.Mailbox, "seen", o.Name, "") },
		func() (string, error) {
			value, err := mw.Receive[string](ctx, "veto", 0)
			return orWord(value, err, mw.ErrNoMessage, "no-veto")
		},
		func() (string, error) { return mw.Receive[string](ctx, "approval", mw.Forever) },
		func() (string, error) {
			return "slept", mw.Sleep(ctx, "cool-off", time.Duration(o.CoolOff)*time.Second)
		},
		func() (string, error) { return mw.Receive[string](ctx, "note", mw.Forever) },
		func() (string, error) {
			if os.Getenv("STEP_LOG") == "" {
				return step("ship", "", errors.New("the carrier is closed"))
			}
			return step("ship", "shipped", nil)
		},
	}
	var results []string
	for _, operation := range operations {
		result, err := operation()
		if err != nil {
			return "", err
		}
		results = append(results, result)
	}
	return strings.Join(results, " "), nil
}
