package conformance

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
)

var libraryName = flag.String("faults.library", "", "the library of TestLongLibraryFaults: python or typescript")

// libraryRows lists the rows that both libraries have a method for.
var libraryRows = []string{
	"submit-task-plain", "submit-task-keyed", "submit-task-key-for", "submit-task-unique", "submit-task-debounced",
	"cancel-task", "cancel-running", "release-task", "release-workflow", "resume-task", "resume-workflow", "send", "send-keyed",
	"limit-set", "cron-add", "cron-pause", "cron-resume", "cron-rm",
}

// libraries has the program that performs the calls of each library, and the library's further rows.
var libraries = map[string]struct{ command, rows []string }{
	"python": {
		command: []string{"python3", "-B", "testdata/faults.py"},
		rows: []string{
			"submit-array-plain", "submit-array-keyed", "submit-array-unique",
			"submit-workflow-plain", "submit-workflow-keyed", "submit-workflow-unique",
		},
	},
	"typescript": {
		command: []string{"node", filepath.Join(root, "typescript/build/test/programs/faults.js")},
		rows:    []string{"submit-many-plain", "submit-many-keyed"},
	},
}

// TestLongLibraryFaults runs rows through a library that needs more than Go, in real time.
func TestLongLibraryFaults(t *testing.T) {
	if *libraryName == "" {
		t.Skip(`"make test-python" and "make test-typescript" run this test`)
	}
	library, ok := libraries[*libraryName]
	if !ok {
		t.Fatalf("unknown library %q: use python or typescript", *libraryName)
	}
	var total atomic.Int64
	names := slices.Concat(libraryRows, library.rows)
	t.Cleanup(func() { t.Logf("injected faults at %d points of %d rows", total.Load(), len(names)) })
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := slices.IndexFunc(rows, func(r row) bool { return r.name == name })
			if i < 0 {
				t.Fatal("the axis has no such row")
			}
			via := route{name: *libraryName, usesAPI: true, perform: startLibrary(t, library.command)}
			total.Add(int64(sweep(t, rows[i], via, func(all []point) []point {
				return slices.DeleteFunc(all, func(p point) bool { return !dependsOnLibrary(name, p) })
			})))
		})
	}
}

// dependsOnLibrary selects the points at which a library decides the outcome. [apiRoute] covers the other points,
// many of which would wait for a timeout.
func dependsOnLibrary(row string, p point) bool {
	if p.link == httpLink {
		return p.fault != kill
	}
	return p.fault == kill && (strings.HasPrefix(row, "submit-task-") || row == "release-task")
}

// A libraryCall is one line of the input of a library's program. The program responds with a problem, or with {}.
type libraryCall struct {
	Row      string  `json:"row"`
	ID       task.ID `json:"id"`
	URL      string  `json:"url"`
	Token    string  `json:"token"`
	RetryFor float64 `json:"retry_for"`
}

// startLibrary starts a program, and returns the action that makes it perform a row. The library must hide every
// fault except an outage.
func startLibrary(t *testing.T, command []string) action {
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "PYTHONPATH=" + filepath.Join(root, "python", "src")}
	cmd.Stderr = t.Output()
	calls, replies := json.NewEncoder(must(cmd.StdinPipe())), json.NewDecoder(must(cmd.StdoutPipe()))
	check(cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // The end of the test kills the program.
	return func(_ context.Context, c *caller) error {
		var urls []string
		for _, master := range c.urls {
			proxy := c.startProxy(master)
			defer proxy.Close()
			urls = append(urls, proxy.URL)
		}
		retryFor := patience
		if c.point.fault == outage && c.transport == c.lossy {
			retryFor = 10 * time.Millisecond
		}
		_ = calls.Encode(libraryCall{c.row.name, c.id, strings.Join(urls, ","), c.token, retryFor.Seconds()})
		var problem api.Problem
		switch err := replies.Decode(&problem); {
		case err != nil:
			return fmt.Errorf("%w: the program has ended: %v", errWrongAnswer, err)
		case problem.Code+problem.Detail == "":
			return nil
		case c.point.fault != outage:
			return fmt.Errorf("%w: %s: %s", errWrongAnswer, problem.Code, problem.Detail)
		}
		return &problem
	}
}

// startProxy lets another process reach a master through the caller's transport.
func (c *caller) startProxy(master string) *httptest.Server {
	proxy := httputil.NewSingleHostReverseProxy(must(url.Parse(master)))
	proxy.Transport, proxy.ErrorLog = c.transport, log.New(io.Discard, "", 0)
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	return httptest.NewServer(proxy)
}
