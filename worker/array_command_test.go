package worker_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"github.com/mwqueue/mw/worker"
)

func TestElementsAreCommands(t *testing.T) {
	t.Parallel()
	cfg, p := serverAndDriver(t)
	w := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1})
	inst := p.instance("w1")
	id := p.submit(`{"shell":"echo {} $MW_TASK_ID $MW_INDEX $MW_ATTEMPT; ls; echo $MW_INDEX >$MW_RESULT; [ {} != b ] || touch left; [ {} != c ] || seq 10000 >&2; [ {} != c ]","array":{"count":3,"first":7,"values":[0]}}`)
	if _, err := p.s.Create(t.Context(), array.ValuesPath(id, 0), []byte(`"a"`+"\n"+`"b"`+"\n"+`"c"`+"\n"), 0); err != nil {
		t.Fatal(err)
	}
	seq, _ := id.Seq()
	unit := task.ID(array.Unit{Task: seq, Range: array.Range{First: 0, Last: 2}}.Name())
	// On a slow machine, the worker hands back unstarted elements after array.KeepFor. Assign them again, as a master does.
	for range 3 {
		first := bytes.IndexByte(p.letters(id, 3), '.')
		if first < 0 {
			break
		}
		rest := task.ID(array.Unit{Task: seq, Range: array.Range{First: first, Last: 2}}.Name())
		p.assign(inst, rest, "")
		p.awaitGone(task.AssignmentPath(inst, rest))
	}
	if got := string(p.letters(id, 3)); got != "ddf" {
		t.Errorf("reported %s", got)
	}

	const long = 48894 // bytes that the last element writes to stderr
	var body []byte
	// The report is committed just before the output becomes readable, so retry as clients do.
	for until := time.Now().Add(20 * time.Second); len(body) < long && time.Now().Before(until); {
		response, err := http.Get(fmt.Sprintf("http://%s/output/%s", w.Addr(), unit))
		if err != nil {
			t.Fatal(err)
		}
		body, err = io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil {
			t.Fatal(err)
		}
	}
	in := bufio.NewReader(bytes.NewReader(body))
	for position, want := range []string{"a task-0000000000 7 1\n done 0 0", "b task-0000000000 8 1\n done 0 1", "c task-0000000000 9 1\n failed 1 0"} {
		line, _ := in.ReadBytes('\n')
		r := task.ParseAttempt(line)
		stdout, stderr := make([]byte, r.StdoutBytes), make([]byte, r.StderrBytes)
		_, err := io.ReadFull(in, stdout)
		_, err2 := io.ReadFull(in, stderr)
		if got := fmt.Sprintf("%s %s %d %d", stdout, r.Outcome, r.Exit, r.Files); got != want || err != nil || err2 != nil || r.Worker != inst {
			t.Errorf("element %d: %q, want %q; %v, %v, record %s", position, got, want, err, err2, line)
		}
		if want := []int{0, 0, long}[position]; len(stderr) != want {
			t.Errorf("element %d has written %d bytes to stderr, want %d", position, len(stderr), want)
		}
	}
	if rest, _ := io.ReadAll(in); len(rest) > 0 {
		t.Errorf("%q follows the last element", rest)
	}
}

// letters returns the state codes of an array's elements, merged from the workers' [array.Part]
// reports.
func (p driver) letters(id task.ID, elements int) array.Letters {
	p.t.Helper()
	names, _, err := p.s.Children(p.t.Context(), task.Path(id))
	if err != nil {
		p.t.Fatal(err)
	}
	progress := array.NewProgress(elements)
	for _, name := range names {
		if !array.IsPart(name) {
			continue
		}
		data, _, err := p.s.Get(p.t.Context(), task.Path(id)+"/"+name)
		if err != nil {
			p.t.Fatal(err)
		}
		part, err := array.ParsePart(data)
		if err != nil {
			p.t.Fatal(err)
		}
		progress.Fold(part)
	}
	return progress.Letters(array.Range{First: 0, Last: elements - 1})
}
