package databases

import (
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw"
)

// typeScript returns a command of the program that TestInteropOutbox has compiled.
func (f fixture) typeScript(args ...string) *exec.Cmd {
	cmd := exec.CommandContext(f.Context(), "node", append([]string{os.Getenv("OUTBOX_TYPESCRIPT")}, args...)...)
	cmd.Env = append(os.Environ(), "PGHOST="+os.Getenv("OUTBOX_POSTGRES"), "PGUSER=mw", "PGDATABASE=postgres",
		"MW_URL="+f.URL, "MW_TOKEN="+f.Token)
	cmd.Stderr = os.Stderr
	return cmd
}

// schema describes the outbox table's columns and indexes.
func (f fixture) schema() (text string) {
	must(0, f.db.QueryRow(`SELECT string_agg(line, E'\n' ORDER BY line) FROM (
		SELECT concat_ws(' ', column_name, data_type, is_nullable, column_default, identity_generation)
			FROM information_schema.columns WHERE table_name = 'mw_outbox'
		UNION SELECT indexdef FROM pg_indexes WHERE tablename = 'mw_outbox') AS lines (line)`).Scan(&text))
	return text
}

// awkwardKey has the characters that Go and JavaScript could encode differently.
func (f fixture) awkwardKey() string { return f.kind.Name() + "é😀\"\\<&\b\f\n\x1f\x7f\u2028" }

func goRelaysTypeScriptRows(f fixture) {
	type options = map[string]any
	name, fromGo := f.kind.Name(), f.schema()
	must(f.db.Exec("DROP TABLE mw_outbox"))
	var calls [][]any
	for n, each := range []options{
		{"key": f.awkwardKey(), "keyFor": "1d"},
		{"orderKey": name, "orderContinue": true, "retries": 2, "backoff": "1s..1m", "timeout": "1.5s"},
		{"orderKey": name, "queue": "mail", "priority": 7, "labels": options{"a": "b"}, "mem": "1G", "onFailure": "true"},
		{"unique": name + "-debounced", "debounce": "1h", "maxDelay": "2h"},
		{"unique": name, "join": true},
		{"unique": name, "join": true},
	} {
		calls = append(calls, []any{name, n, each})
	}
	must(f.typeScript("enqueue", string(must(json.Marshal(calls)))).Output())
	if got := f.schema(); got != fromGo {
		f.Errorf("TypeScript has created the table\n%s\nwant\n%s", got, fromGo)
	}

	// TaskID reports the failure only if it recognizes the row's key.
	must(f.db.Exec("UPDATE mw_outbox SET failed = TRUE WHERE id = 1"))
	if _, err := f.outbox.TaskID(f.Context(), f.client, f.awkwardKey()); err == nil || errors.Is(err, mw.ErrNoTask) {
		f.Errorf("for a failed row, TaskID returned %v", err)
	}
	must(f.db.Exec("UPDATE mw_outbox SET failed = FALSE"))
	f.startRelays()
	f.awaitRows("TRUE", 0)
	if got := f.expect(0, 1, 2, 3, 4); slices.Index(got, 2) < slices.Index(got, 1) {
		f.Errorf("the tasks were submitted as %v", got)
	}
}

func typeScriptRelaysGoRows(f fixture) {
	const tooLargeForJavaScript = 1<<53 + 1
	name := f.kind.Name()
	f.commit(0)
	f.killRelay() // TypeScript's relay must find the task from Go's relay.
	options := []mw.Option{mw.Key(f.awkwardKey()), mw.Priority(7), mw.At(time.Now().Add(time.Hour)), mw.Retry(2, mw.Backoff{})}
	id := must(f.kind.Submit(f.Context(), f.client, 1, options...)).ID()
	f.commit(1, options...) // joins the task only if all options survive the relay
	f.commit(2, mw.Unique(name), mw.Join())
	f.commit(-1, mw.Unique(name), mw.Join())
	want := []int{0, 1, 2}
	for n := 3; n < 20; n++ {
		f.commit(n, ordered(name, false))
		want = append(want, n)
	}
	f.commit(tooLargeForJavaScript)

	relay := f.typeScript("relay")
	must(0, relay.Start())
	f.Cleanup(func() { _ = relay.Wait() })
	if found := strings.TrimSpace(string(must(f.typeScript("find", f.awkwardKey()).Output()))); found != id {
		f.Errorf("taskId returned %q, want %s", found, id)
	}
	f.awaitRows("TRUE", 0)
	got := f.expect(append(want, tooLargeForJavaScript)...)
	if got = slices.DeleteFunc(got, func(n int) bool { return n < 3 || n >= 20 }); !slices.IsSorted(got) {
		f.Errorf("the tasks with an order key were submitted as %v", got)
	}
}
