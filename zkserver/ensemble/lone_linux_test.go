package ensemble_test

import (
	"context"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/ensemble"
	"github.com/mwqueue/mw/zkserver/wal/waltest"
)

// loneWriter is a standalone server whose writer is watched. Its time is real: that of a bubble would stand still.
type loneWriter struct {
	t        *testing.T
	ctx      context.Context
	disk     *waltest.Disk
	node     *ensemble.Node
	machine  *machine
	commands int
}

// propose returns the command.
func (w *loneWriter) propose(lone bool) string {
	w.commands++
	c := strconv.Itoa(w.commands)
	if err := w.node.Enqueue(w.ctx, ensemble.Proposal{Data: []byte(c), Lone: lone}); err != nil {
		w.t.Fatal(err)
	}
	return c
}

// bellAfter blocks until a command is applied and the writer waits, and reports whether it waits for the bell.
func (w *loneWriter) bellAfter(command string) bool {
	if err := w.machine.waitFor(w.ctx, command); err != nil {
		w.t.Fatal(err)
	}
	stacks := make([]byte, 1<<20)
	for ; w.ctx.Err() == nil; runtime.Gosched() {
		for g := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
			bell, channel := strings.Contains(g, "[IO wait"), strings.Contains(g, "[chan receive")
			if strings.Contains(g, "(*standalone).await(") && (bell || channel) {
				return bell
			}
		}
	}
	w.t.Fatal("the writer does not wait for the bell in time, or not at all")
	return false
}

func TestWriterWaitsForTheBellOnlyAfterOneLoneCommandAndAFastSync(t *testing.T) {
	for name, write := range map[string]func(*loneWriter) string{
		"not lone": func(w *loneWriter) string { return w.propose(false) },
		"a slow sync": func(w *loneWriter) string {
			w.disk.Inject(func(waltest.Op, string) error {
				time.Sleep(2 * time.Millisecond) // the length of the sync
				return nil
			})
			return w.propose(true)
		},
		"two commands": func(w *loneWriter) string {
			busy, free := make(chan struct{}, 1), make(chan struct{})
			defer close(free)
			w.disk.Inject(func(waltest.Op, string) error {
				if strings.Contains(string(debug.Stack()), "runWriter") && len(busy) == 0 { // others prepare files
					busy <- struct{}{}
					<-free
				}
				return nil
			})
			for w.propose(true); len(busy) == 0 && w.ctx.Err() == nil; {
				runtime.Gosched()
			}
			w.propose(true)
			return w.propose(true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			w := &loneWriter{t: t, ctx: ctx, disk: waltest.New(1)}
			w.node, w.machine, _ = startInline(t, ensemble.Config{Dir: dir, FS: w.disk, SegmentBytes: 1 << 20})
			for range 2 {
				w.disk.Inject(nil)
				for bell := false; !bell; { // on a busy machine a sync may be slow
					bell = w.bellAfter(w.propose(true))
				}
				if w.bellAfter(write(w)) {
					t.Fatal("the writer waits for the bell")
				}
			}
		})
	}
}
