// Command keys lets a test call the Go library of the working tree or of the previous release. It serves JSON-RPC on its
// standard input and output until the input ends. The environment selects a token or a direct connection.
package main

import (
	"context"
	"io"
	"log"
	"maps"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw"
)

// patience limits each call, including the library's retries.
const patience = 2 * time.Minute

var record = mw.Define[string, mw.None]("record")

func main() {
	if err := rpc.Register(&Library{runs: make(map[string]string)}); err != nil {
		log.Fatal(err)
	}
	jsonrpc.ServeConn(struct {
		io.Reader
		io.WriteCloser
	}{os.Stdin, os.Stdout})
}

// A Library holds the RPC methods. Open must be the first call.
type Library struct {
	client atomic.Pointer[mw.Client]

	mu   sync.Mutex
	runs map[string]string // the payload of each task that the worker has run, by ID
}

// Open opens the client for further calls. Calls in progress keep the previous client.
func (l *Library) Open(_ struct{}, _ *struct{}) error {
	client, err := mw.Open(mw.ClientConfig{})
	l.client.Store(client)
	return err
}

// A Submit describes one call. Several payloads make it a batch.
type Submit struct {
	Payloads    []string
	Key, Unique string
	KeyFor      time.Duration
}

func (s Submit) options() (options []mw.Option) {
	switch {
	case s.Unique != "":
		options = append(options, mw.Unique(s.Unique))
	case s.Key != "":
		options = append(options, mw.Key(s.Key))
	}
	if s.KeyFor > 0 {
		options = append(options, mw.KeyFor(s.KeyFor))
	}
	return options
}

// Submit returns one task ID per payload.
func (l *Library) Submit(s Submit, ids *[]string) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	if len(s.Payloads) == 1 {
		t, err := record.Submit(ctx, l.client.Load(), s.Payloads[0], s.options()...)
		if err == nil {
			*ids = []string{t.ID()}
		}
		return err
	}
	tasks, err := record.SubmitMany(ctx, l.client.Load(), s.Payloads, s.options()...)
	if err != nil {
		return err
	}
	for _, t := range tasks {
		*ids = append(*ids, t.ID())
	}
	return nil
}

// Work starts a worker of the default queue, whose tasks take the given time.
func (l *Library) Work(runTime time.Duration, _ *struct{}) error {
	mux := mw.NewMux()
	record.Do(mux, func(ctx context.Context, payload string) error {
		time.Sleep(runTime)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.runs[mw.FromContext(ctx).ID] = payload
		return nil
	})
	w := mw.NewWorker(mw.WorkerConfig{Client: l.client.Load(), Mux: mux, Slots: 200, Queues: []string{"default"}})
	go func() { log.Fatalf("the worker has stopped: %v", w.Run(context.Background())) }()
	return nil
}

// Ran returns the IDs of the tasks that the worker has run with one of the payloads.
func (l *Library) Ran(payloads []string, ids *[]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, payload := range l.runs {
		if slices.Contains(payloads, payload) {
			*ids = append(*ids, id)
		}
	}
	return nil
}

// Runs returns the payload of each task that the worker has run, by ID.
func (l *Library) Runs(_ struct{}, runs *map[string]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	*runs = maps.Clone(l.runs)
	return nil
}
