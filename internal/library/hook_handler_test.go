package library_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/task"
)

func TestHandlerThatIsAHookReceivesTheEndedTask(t *testing.T) {
	inBubble(t, func(b bubble) {
		hooks := make(chan mw.Info, 1)
		b.runWorker(b.ctx, mw.WorkerConfig{Mux: countMux(func(ctx context.Context, n int) (int, error) {
			if n == 1 {
				return 0, errors.New("no tape")
			}
			hooks <- mw.FromContext(ctx)
			return 0, nil
		})})
		failed := b.submit(mw.Retry(0, mw.Backoff{}), mw.Spec(func(s *task.Spec) {
			s.OnFailure = &task.Spec{Handler: "count", Payload: []byte("2")}
		}))
		select {
		case got := <-hooks:
			if got.EndedID != failed.ID() || got.EndedName != "count" || got.EndedState != mw.Failed || !strings.Contains(got.EndedOutput, "no tape") {
				b.Errorf("the hook received %+v", got)
			}
		case <-time.After(time.Minute):
			b.Error("the hook did not run")
		}
	})
}
