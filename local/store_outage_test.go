package local_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/local"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
)

func TestOutputComesFromTheWorkerWhileNoMasterHasTheStore(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	q, err := local.Open(local.Config{Dir: dir, Handlers: map[string]worker.Handler{
		"print": func(context.Context, worker.Task) ([]byte, error) { return bytes.Repeat([]byte("x"), 100000), nil },
	}})
	check(err)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- q.Run(ctx) }()
	defer func() {
		stop()
		<-ended
	}()
	c, err := submit.Open(submit.Config{Coordinator: q.Coordinator()})
	check(err)
	defer c.Close()

	h, err := c.Submit(ctx, task.Spec{Handler: "print"})
	check(err)
	r, err := h.Wait(ctx)
	check(err)
	if r.Last.Artifacts.Stdout == "" {
		t.Fatalf("the output is not in the store: %+v", r.Last.Artifacts)
	}
	check(os.Rename(filepath.Join(dir, "blobs"), filepath.Join(dir, "gone")))

	reading, cancel := context.WithTimeout(ctx, blobstore.ClientPatience/2)
	defer cancel()
	var out bytes.Buffer
	check(h.Output(reading, r, submit.Stdout, &out))
	if out.Len() != 100000 {
		t.Errorf("got %d bytes, want 100000", out.Len())
	}
}
