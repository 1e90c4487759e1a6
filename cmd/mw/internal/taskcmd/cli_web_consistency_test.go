package taskcmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/clustercmd"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/view"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/server"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/tools/top"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/zktest"
)

// frontEnds connects the CLI, "mw top" and the web UI to one server. No master or worker runs, so
// the states that a test writes to the znodes stay as they are.
type frontEnds struct {
	t       *testing.T
	cfg     coordinator.Config
	session *coordinator.Session
	api     *server.Server
	token   string
}

func newFrontEnds(t *testing.T) *frontEnds {
	f := &frontEnds{t: t, cfg: coordinator.Config{Servers: []string{zktest.NewServer(t).Addr()}}}
	var err error
	f.session, err = coordinator.Connect(t.Context(), f.cfg)
	f.check(err)
	t.Cleanup(func() { f.session.Close() })
	for _, path := range []string{task.TasksPath, task.WorkersPath, task.AssignPath} {
		f.create(path, "")
	}
	f.api, err = server.New(server.Config{Coordinator: f.cfg})
	f.check(err)
	t.Cleanup(func() { f.api.Close() })
	sessions := coordinator.NewClient(f.cfg)
	defer sessions.Close()
	f.token, err = auth.Store{Sessions: sessions}.SignInAs(t.Context(), auth.UIToken("admin"))
	f.check(err)
	return f
}

func (f *frontEnds) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *frontEnds) create(path, data string) {
	f.t.Helper()
	_, err := f.session.Create(f.t.Context(), path, []byte(data), coordinator.Persistent)
	f.check(err)
}

// cli runs a command and returns its stdout.
func (f *frontEnds) cli(args ...string) string {
	f.t.Helper()
	var out strings.Builder
	app := cmdline.NewApp(cmdline.Program{}, PsCommand(), StatusCommand(), ExplainCommand(), clustercmd.WorkersCommand())
	app.Writer = &out
	f.check(cmdline.Run(f.t.Context(), app, append([]string{"mw", "--servers", f.cfg.Servers[0]}, args...)))
	return out.String()
}

// table runs a command and returns the cells of its table, indexed by the first cell and the heading.
func (f *frontEnds) table(args ...string) map[string]map[string]string {
	lines := strings.Split(strings.TrimSpace(f.cli(args...)), "\n")
	rows := make(map[string]map[string]string)
	for _, line := range lines[1:] {
		row := make(map[string]string)
		for _, at := range regexp.MustCompile(`\w+ *`).FindAllStringIndex(lines[0], -1) {
			end := at[1]
			if end == len(lines[0]) {
				end = len(line)
			}
			row[strings.TrimSpace(lines[0][at[0]:at[1]])] = strings.TrimSpace(line[min(at[0], len(line)):min(end, len(line))])
		}
		rows[strings.Fields(line)[0]] = row
	}
	return rows
}

// web decodes the web UI's response for path into v.
func (f *frontEnds) web(path string, v any) {
	f.t.Helper()
	r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
	r.Header.Set("Authorization", "Bearer "+f.token)
	if f.api.ServeHTTP(w, r); w.Code != http.StatusOK {
		f.t.Fatalf("GET %s: %d %s", path, w.Code, w.Body)
	}
	f.check(json.Unmarshal(w.Body.Bytes(), v))
}

// top returns the cells of "mw top", indexed by the row's ID and the heading.
func (f *frontEnds) top() map[string]map[string]string {
	client, err := submit.Open(submit.Config{Coordinator: f.cfg})
	f.check(err)
	defer client.Close()
	w := newDashboard(ops.Wrap(client), "")
	var data top.Data
	for data.Soon = true; data.Soon; {
		data, err = w.poll(f.t.Context())
		f.check(err)
	}
	rows := make(map[string]map[string]string)
	for i, sheet := range w.sheets() {
		for _, row := range data.Sheets[i].All {
			rows[row.ID] = make(map[string]string)
			for j, column := range sheet.Columns {
				rows[row.ID][column.Title] = row.Cells[j].Text
			}
			// Rows in the "running" table leave the state empty, so use the table's name.
			rows[row.ID]["STATE"] = cmp.Or(rows[row.ID]["STATE"], sheet.Name)
		}
	}
	return rows
}

func TestFrontEndsAgreeOnTasks(t *testing.T) {
	const worker = "w1-0a0a0a0a"
	tests := []struct {
		spec, attempt, status string
		assignment            string // The assignment's name, with %s for the task ID.
		state, exit           string // What every front end must display.
	}{
		{assignment: "%s", state: "running"},
		{assignment: "%s.cancel", state: "cancelling"},
		{assignment: "%s", state: "assigned"},
		{state: "waiting"},
		{spec: `"held":true`, state: "held"},
		{spec: `"after":[{"task":"task-0000000003"}]`, state: "blocked by 3"},
		{spec: `"delay":7200`, state: "scheduled in 2h"},
		{attempt: `"outcome":"failed","exit":1,"again":7200`, state: "scheduled in 2h"},
		{attempt: `"outcome":"failed","exit":4`, status: "failed", state: "retried as 9", exit: "4"},
		{spec: `"retry_of":"task-0000000008"`, attempt: `"outcome":"done"`, status: "done", state: "done", exit: "0"},
		{attempt: `"outcome":"failed","exit":3`, status: "failed", state: "failed", exit: "3"},
		{attempt: `"outcome":"failed","error":"from a handler"`, status: "failed", state: "failed"},
		{attempt: `"outcome":"timed_out","exit":143`, status: "timed_out", state: "timed_out", exit: "143"},
		{attempt: `"outcome":"cancelled","exit":7`, status: "cancelled", state: "cancelled", exit: "7"},
		{attempt: `"outcome":"interrupted","exit":143`, status: "cancelled", state: "cancelled"},
		{status: "cancelled", state: "cancelled"},
		{attempt: `"outcome":"lost"`, status: "dead", state: "dead"},
		{attempt: `"outcome":"lost"`, status: "lost", state: "lost"},
		{status: "expired", state: "expired"},
		{attempt: `"outcome":"skipped"`, status: "skipped", state: "skipped"},
		{attempt: `"outcome":"failed","exit":75,"again":7200,"awaits":"sleep:nap#1"`, state: "suspended"},
	}
	f := newFrontEnds(t)
	f.create(task.WorkerPath(worker), `{"slots":2}`)
	f.create(task.AssignmentsPath(worker), "")
	// StateUnreadable is not tested here, because it occurs only with access files.
	untested := slices.DeleteFunc(slices.Clone(view.States), func(s string) bool { return s == submit.StateUnreadable })
	for i, tt := range tests {
		id := task.Seq(i).TaskID()
		f.create(task.Path(id), fmt.Sprintf(`{"shell":"job %d",%s}`, i, cmp.Or(tt.spec, `"name":"n"`)))
		if tt.assignment != "" {
			f.create(task.AssignmentsPath(worker)+"/"+fmt.Sprintf(tt.assignment, id), "")
		}
		if tt.attempt != "" {
			f.create(task.AttemptPath(id, 1), "{"+tt.attempt+"}")
		}
		if tt.status != "" {
			f.create(task.StatusPath(id), tt.status)
		}
		untested = slices.DeleteFunc(untested, func(s string) bool { return strings.HasPrefix(tt.state, s) })
	}
	if len(untested) > 0 {
		t.Errorf("no test case for the states %v", untested)
	}

	ps, dashboard := f.table("ps"), f.top()
	for i, tt := range tests {
		id := string(task.Seq(i).TaskID())
		var page ops.Details
		f.web("/v1/tasks/"+id+"?retries=true&pending=true", &page)
		want := [3]string{tt.state, tt.exit, page.Command}
		for name, got := range map[string][3]string{
			"web UI": {view.StateText(page.Task, time.Now()), view.ExitText(page.Exit), page.Command},
			"mw ps":  {ps[id]["STATE"], ps[id]["EXIT"], ps[id]["COMMAND"]},
			"mw top": {dashboard[id]["STATE"], dashboard[id]["EXIT"], dashboard[id]["COMMAND"]},
		} {
			if got != want {
				t.Errorf("%s shows %s as %q, want %q", name, id, got, want)
			}
		}
		compareDetails(t, f, page, tt.state, tt.exit)
	}
}

// compareDetails compares "mw status" with the web UI's page for the same task.
func compareDetails(t *testing.T, f *frontEnds, page ops.Details, listed, wantExit string) {
	id := string(page.ID)
	var status struct {
		ops.TaskStatus
		Why string
	}
	f.check(json.Unmarshal([]byte(f.cli("status", "-o", "json", id)), &status))
	if view.ExitText(status.Exit) != wantExit || view.ExitText(page.Exit) != wantExit || status.RetriedAs != page.RetriedAs {
		t.Errorf("%s: mw status has %+v, the web UI %+v, want exit %q and the same retry", id, status, page, wantExit)
	}
	word := strings.Fields(listed)[0]
	if page.RetriedAs != "" { // Details show how the task ended, and name the retry separately.
		word = page.State
	}
	for _, command := range []string{"status", "explain"} {
		if text := f.cli(command, id); !regexp.MustCompile(`(?m)^state +` + word + `$`).MatchString(text) {
			t.Errorf("%s: lists display %q, but mw %s prints\n%s", id, listed, command, text)
		}
	}
	if (status.Why == "") != (len(page.Reasons) == 0) || status.Why != "" && !strings.HasPrefix(status.Why, page.Reasons[0].Text) {
		t.Errorf("%s: mw status has the reason %q, the web UI %q", id, status.Why, page.Reasons)
	}
}

func TestFrontEndsAgreeOnWorkers(t *testing.T) {
	tests := []struct {
		registration, drain string
		assigned            bool
		state               string // What every front end must display.
		activity            string
	}{
		{registration: `{"slots":1}`, state: "alive", activity: "free"},
		{registration: `{"slots":1}`, assigned: true, state: "alive", activity: "busy"},
		{registration: `{"slots":1}`, drain: `{"draining":true}`, state: "drained", activity: "drained"},
		{registration: `{"slots":1,"draining":true}`, assigned: true, state: "draining", activity: "leaving"},
		{assigned: true, state: "gone", activity: "gone"},
	}
	f := newFrontEnds(t)
	for i, tt := range tests {
		instance := fmt.Sprintf("w%d-0a0a0a0a", i)
		f.create(task.AssignmentsPath(instance), tt.drain)
		if tt.registration != "" {
			f.create(task.WorkerPath(instance), tt.registration)
		}
		if tt.assigned {
			f.create(task.AssignmentPath(instance, task.Seq(i).TaskID()), "")
		}
	}
	var page struct{ Workers []ops.Worker }
	var cliRows []struct{ State, Activity string }
	f.web("/v1/cluster/workers", &page)
	rows := page.Workers
	slices.SortFunc(rows, func(a, b ops.Worker) int { return cmp.Compare(a.Instance, b.Instance) })
	f.check(json.Unmarshal([]byte(f.cli("workers", "-o", "json")), &cliRows))
	if len(rows) != len(tests) || len(cliRows) != len(tests) {
		t.Fatalf("the web UI lists %d workers and the CLI %d, want %d", len(rows), len(cliRows), len(tests))
	}
	table, dashboard := f.table("workers"), f.top()
	for i, tt := range tests {
		w := rows[i]
		want := [2]string{tt.state, fmt.Sprint(len(w.Tasks))}
		for name, got := range map[string][2]string{
			"web UI":     {w.DisplayState(), fmt.Sprint(len(w.Tasks))},
			"mw workers": {table[w.Instance]["STATE"], table[w.Instance]["TASKS"]},
			"mw top":     {dashboard[w.Instance]["STATE"], dashboard[w.Instance]["TASKS"]},
		} {
			if got != want {
				t.Errorf("%s shows %s as %q, want %q", name, w.Instance, got, want)
			}
		}
		if w.Activity != tt.activity || cliRows[i].State != tt.state || cliRows[i].Activity != tt.activity {
			t.Errorf("JSON of the web UI is %+v and of the CLI %+v, want %s and %s", w, cliRows[i], tt.activity, tt.state)
		}
	}
}
