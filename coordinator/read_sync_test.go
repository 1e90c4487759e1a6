package coordinator_test

import (
	"cmp"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/zkserver/reference"
	"github.com/mwqueue/mw/zkserver/zktest"
)

func TestLongReadSync(t *testing.T) { testReadSync(t, zktest.NewEnsemble(t, 3).Addrs()) }

func TestInteropReadSync(t *testing.T) {
	reference.Need(t)
	testReadSync(t, strings.Split(reference.StartEnsemble(t, 3).Connect(), ","))
}

// testReadSync checks that every member returns the latest write to the reads that follow a sync in one batch.
func testReadSync(t *testing.T, members []string) {
	ctx := timeoutCtx(t, 2*time.Minute)
	var sessions []*coordinator.Session
	for _, addr := range members {
		client := coordinator.NewClient(coordinator.Config{Servers: []string{addr}, SessionTimeout: 40 * time.Second})
		defer client.Close()
		s, err := client.Session(ctx)
		must(t, err)
		sessions = append(sessions, s)
	}
	for i := range 90 {
		path := "/n" + strconv.Itoa(i)
		_, err := sessions[i%3].Create(ctx, path, nil, coordinator.Persistent)
		if errors.Is(err, coordinator.ErrUnknownOutcome) && ctx.Err() == nil { // A stall has caused an election.
			continue
		}
		must(t, err)
		got := sessions[i/3%3].ReadEach(ctx, []coordinator.Read{coordinator.ReadSync("/"), coordinator.ReadData(path)})
		must(t, cmp.Or(got[0].Err, got[1].Err))
	}
}
