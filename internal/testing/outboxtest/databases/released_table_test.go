package databases

import (
	"context"
	"database/sql"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/mwqueue/mw"
)

var recordTable = flag.String("record", "", "write an SQLite database with an outbox to `FILE`; see TestRecordOutboxTable in package upgrade")

var releasedKind = mw.Define[int, int]("released-row")

// TestReleasedTableIsRelayed relays the rows that each release's Enqueue wrote.
func TestReleasedTableIsRelayed(t *testing.T) {
	if *recordTable != "" {
		writeTable(t, *recordTable)
		return
	}
	recordings := must(filepath.Glob("../../../../internal/testing/upgrade/testdata/*/outbox.sqlite"))
	if len(recordings) == 0 {
		t.Fatal("internal/testing/upgrade/testdata has no outbox.sqlite")
	}
	for _, recording := range recordings {
		t.Run(filepath.Base(filepath.Dir(recording)), func(t *testing.T) { relayRecording(t, recording) })
	}
}

func writeTable(t *testing.T, file string) {
	db := must(sql.Open("sqlite", file))
	defer db.Close()
	outbox := must(mw.OpenOutbox(t.Context(), db, mw.OutboxConfig{}))
	tx := must(db.Begin())
	rows := [][]mw.Option{{mw.OrderKey("o")}, {mw.OrderKey("o")}, {mw.OrderKey("o")}, {mw.Key("own")}, {mw.Key("own")}, nil}
	for n, options := range rows {
		must(0, releasedKind.Enqueue(t.Context(), outbox, tx, min(n, 3), options...))
	}
	must(0, tx.Commit())
}

func relayRecording(t *testing.T, recording string) {
	file := filepath.Join(t.TempDir(), "db")
	must(0, os.WriteFile(file, must(os.ReadFile(recording)), 0o600))
	db := must(sql.Open("sqlite", file+"?_pragma=busy_timeout(60000)"))
	defer db.Close()
	l := startCluster(t)
	client := must(mw.Open(mw.ClientConfig{URL: l.URL, Token: l.Token}))
	defer client.Close()

	outbox := must(mw.OpenOutbox(t.Context(), db, mw.OutboxConfig{}))
	ctx, stop := context.WithCancel(t.Context())
	var relay sync.WaitGroup
	defer relay.Wait()
	defer stop()
	relay.Go(func() { outbox.Relay(ctx, client) })
	await(t, "an empty table", func() bool {
		var rows int
		return db.QueryRow("SELECT COUNT(*) FROM mw_outbox").Scan(&rows) == nil && rows == 0
	})

	byID := make(map[string]int)
	var ids []string
	for task, err := range releasedKind.Tasks(ctx, client) {
		must(0, err)
		ids, byID[task.ID()] = append(ids, task.ID()), must(task.Args(ctx))
	}
	slices.Sort(ids)
	var ordered []int
	for _, id := range ids {
		if byID[id] < 3 {
			ordered = append(ordered, byID[id])
		}
	}
	// The two rows with the same idempotency key are one task.
	if len(ids) != 5 || !slices.Equal(ordered, []int{0, 1, 2}) {
		t.Errorf("arguments by task: got %v, want five tasks, with 0, 1 and 2 in that order", byID)
	}
}
