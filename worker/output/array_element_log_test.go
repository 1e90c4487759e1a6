package output

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func getElements(t *testing.T, s *Store, unit string) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("GET /output/{unit}", s.getElements)
	rw := httptest.NewRecorder()
	mux.ServeHTTP(rw, httptest.NewRequest(http.MethodGet, "/output/"+unit, nil))
	return rw.Body.String()
}

func TestElementsHaveTheirLastAttempt(t *testing.T) {
	s := testStore(t)
	s.SetTree("t")
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	failed := &task.Attempt{Outcome: task.OutcomeFailed, Exit: 3, Stdout: task.Tail("out"), StdoutBytes: 3, Stderr: task.Tail("end"), StderrBytes: 10}
	for _, elements := range [][]Element{
		{{Position: 5, Number: 1, Started: at, Took: time.Second, Record: failed}, {Position: 7, Number: 1, Started: at, Took: time.Second, Record: failed}},
		{{Position: 7, Number: 2, Started: at, Took: 2 * time.Second}, {Position: 30_000, Number: 1, Started: at}},
	} {
		s.KeepElements("t", "task-0000000042", "w1-0badcafe", elements)
	}
	five := `{"element":5,"attempt":1,"gone":7,"worker":"w1-0badcafe","outcome":"failed","exit":3,"stdout_bytes":3,"stderr_bytes":3}` + "\noutend"
	seven := `{"element":7,"attempt":2,"worker":"w1-0badcafe","started":"2026-01-02T03:04:05Z","ended":"2026-01-02T03:04:07Z","outcome":"done","exit":0}` + "\n"
	if getElements(t, s, "task-0000000042.0-20000?records=1"); !s.Wanted() {
		t.Error("Wanted = false after only the records were read")
	}
	if got := getElements(t, s, "task-0000000042.0-20000"); got != five+seven {
		t.Errorf("got %s\nwant %s", got, five+seven)
	}
	if s.Wanted() {
		t.Error("Wanted = true after the elements were read")
	}
	if got := getElements(t, s, "task-0000000042.6-6?records=1"); got != "" {
		t.Errorf("response for an element that did not run here = %s, want none", got)
	}
	if got := getElements(t, s, "task-0000000042.5-5?records=1"); !strings.HasSuffix(got, "}\n") {
		t.Errorf("records alone: %s", got)
	}

	// Simulate a crash at every byte of a write.
	logs, _ := filepath.Glob(filepath.Join(s.cfg.Dir, "*."+elementsStream))
	if len(logs) != 1 {
		t.Fatalf("logs: %v", logs)
	}
	whole, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	for n := range whole {
		if err := os.WriteFile(logs[0], whole[:n], 0o600); err != nil {
			t.Fatal(err)
		}
		if got := getElements(t, s, "task-0000000042.5-5"); got != "" && got != five {
			t.Errorf("cut after %d bytes: %s", n, got)
		}
	}
}

func TestFailuresHaveTheirLastLine(t *testing.T) {
	s := testStore(t)
	s.SetTree("t")
	failed := func(position, number int, stderr string) Element {
		return Element{Position: position, Number: number, Record: &task.Attempt{Outcome: task.OutcomeFailed, Exit: 3, Stderr: task.Tail(stderr)}}
	}
	done := Element{Position: 6, Number: 1, Record: &task.Attempt{Outcome: task.OutcomeDone, Stdout: task.Tail(`"outcome":"failed"`)}}
	s.KeepElements("t", "task-0000000042", "w1-0badcafe", []Element{failed(5, 1, "first"), done, {Position: 7, Number: 1}, failed(9, 1, "beyond")})
	s.KeepElements("t", "task-0000000042", "w1-0badcafe", []Element{failed(5, 2, "10%\r20%\rno more\r\n\n")})
	want := `{"element":5,"attempt":2,"worker":"w1-0badcafe","outcome":"failed","exit":3,"stderr":"no more"}` + "\n"
	if got := getElements(t, s, "task-0000000042.0-8?failures=10"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}

	var many []Element
	for i := range 1000 {
		many = append(many, failed(i, 1, "x"))
	}
	s.KeepElements("t", "task-0000000043", "w1-0badcafe", many)
	lines := strings.Split(getElements(t, s, "task-0000000043.0-999?failures=100"), "\n")
	if len(lines) != 101 || lines[0] >= lines[1] && len(lines[0]) == len(lines[1]) {
		t.Errorf("%d lines, the first are %s, %s", len(lines), lines[0], lines[1])
	}
}
