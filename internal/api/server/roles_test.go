package server

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
)

var update = flag.Bool("update", false, "rewrite testdata/roles.txt and the generated files")

const (
	// canary is in all private data of the tasks in TestRoles.
	canary = "CANARY"

	// ownerCanary is in the private data that no viewer may read: environments, parameters, stdin, files and secrets.
	ownerCanary = canary + "-OF-THE-OWNER"
)

// contains reports whether a response has a canary, as text or in base64.
func contains(response, canary string) bool {
	for offset := range 3 {
		groups := canary[offset : offset+(len(canary)-offset)/3*3]
		if len(groups) > 3 && strings.Contains(response, base64.StdEncoding.EncodeToString([]byte(groups))) {
			return true
		}
	}
	return strings.Contains(response, canary)
}

// withheld lists the routes that only read a task, but that a viewer token for its owner cannot use.
var withheld = []string{"listFiles", "getFile", "getArchive", "readElementFiles", "getElementFile", "getElementArchive", "awaitCancel", "listUploads"}

// A sample is a valid request for a route. In its fields, ID stands for the target's ID.
type sample struct {
	target string // a key of the targets in TestRoles; default: "done", or "array" for a path with "elements"
	name   string // the value of {name}
	query  string
	body   string
	before string // a request that an administrator sends first, as "METHOD PATH BODY"
}

const putSchedule = `PUT /v1/schedules/alice {"cron":"@every 24h","workflow":{"params":{"p":"` + ownerCanary + `"},` +
	`"tasks":{"a":{"handler":"echo","run":"` + canary + `","env":{"A":"` + ownerCanary + `"}}}}}`

// samples holds the requests of the routes that need more than an existing task.
var samples = map[string]sample{
	"submitTasks":          {body: `{"run":"true","after":"ID"}`},
	"submitWorkflow":       {body: `{"tasks":{"a":{"run":"true","after":"ID"},"b":{"run":"true","after":"a"}}}`},
	"submitWorkflowSpec":   {body: `{"workflow":{"plan":[{"name":"a","spec":{"shell":"true","after":[{"task":"ID"}]}}]}}`},
	"getPayload":           {target: "failed"},
	"getGraph":             {target: "workflow"},
	"listSteps":            {target: "workflow"},
	"backfill":             {body: `{"from":"2020-01-01T00:00:00Z","to":"2020-01-02T00:00:00Z","dry_run":true}`},
	"previewBackfill":      {query: "from=2020-01-01&to=2020-01-02"},
	"resumeTasks":          {target: "new failed", body: `{"ids":["ID"]}`},
	"resumeTask":           {target: "new failed", body: `{}`},
	"submitSpecs":          {body: `{"specs":[{"shell":"true","after":[{"task":"ID"}]}]}`},
	"submitArraySpec":      {body: `{"spec":{"shell":"true","array":{"count":1},"after":[{"task":"ID"}]}}`},
	"resolveDependencies":  {body: `{"dependencies":[{"task":"ID"}]}`},
	"findKey":              {query: "key=" + ownerCanary},
	"lookupTasks":          {body: `{"ids":["ID"]}`},
	"getPendingReason":     {body: `{"ids":["ID"]}`},
	"countRunning":         {body: `{"ids":["ID"]}`},
	"waitTasks":            {body: `{"ids":["ID"]}`},
	"getProgress":          {target: "running"},
	"joinTask":             {target: "running", body: `{"key":"` + strings.Repeat("A", 43) + `"}`},
	"signalTask":           {target: "running", body: `{"signal":"CONT"}`},
	"getJournal":           {target: "new suspended"},
	"getJournalValue":      {target: "new suspended", query: "name=a"},
	"getPublishedState":    {target: "new suspended"},
	"readStream":           {target: "new streamed"},
	"wakeTask":             {target: "new suspended"},
	"sendMessage":          {target: "new held", body: `{"topic":"a"}`},
	"peekJournal":          {body: `{"job":"JOB"}`},
	"loadJournal":          {body: `{"job":"JOB"}`},
	"writeEntry":           {body: `{"job":"JOB","kind":"step","name":"a","n":1}`},
	"callJournals":         {body: `{"calls":[{"load":{"job":"JOB"}}]}`},
	"cancelTask":           {target: "new held"},
	"holdTask":             {target: "new held"},
	"releaseTask":          {target: "new held"},
	"requestCancel":        {target: "new held"},
	"awaitCancel":          {target: "new held", before: "POST /v1/tasks/ID/cancel-requests"},
	"removeTask":           {target: "new done"},
	"retryTask":            {target: "new done"},
	"editTask":             {target: "new held", body: `{"priority":5}`},
	"editTasks":            {target: "new held", body: `{"edit":{"priority":5},"ids":["ID"]}`},
	"controlTasks":         {target: "new held", body: `{"action":"hold","ids":["ID"]}`},
	"cancelTrees":          {target: "new held", body: `{"ids":["ID"]}`},
	"retryTasks":           {target: "new done", body: `{"ids":["ID"]}`},
	"readMergedResults":    {target: "array"},
	"listEvents":           {query: "since=1h&follow=false"},
	"declareNodeDead":      {name: "w1", body: `{"connected":true}`},
	"drainWorker":          {name: "w1", body: `{}`},
	"updateQueue":          {name: "other", body: `{"weight":2}`},
	"resumeRestored":       {},
	"setLimit":             {name: "license", body: `{"most":2}`},
	"removeLimit":          {name: "license", before: `PUT /v1/limits/license {"most":2}`},
	"putSchedule":          {body: `{"cron":"@every 48h","task":{"run":"true"}}`},
	"reschedule":           {body: `{"cron":"@every 48h","zone":""}`},
	"setSecret":            {body: `{"value":"` + ownerCanary + `"}`},
	"setSharedSecret":      {body: `{"value":"` + ownerCanary + `"}`},
	"removeSecret":         {before: `PUT /v1/secrets/alice {"value":"` + ownerCanary + `"}`},
	"removeSharedSecret":   {before: `PUT /v1/shared-secrets/alice {"value":"` + ownerCanary + `"}`},
	"allowWebhookHost":     {name: "localhost:1"},
	"rotateWebhookSecret":  {name: "localhost:1"},
	"denyWebhookHost":      {name: "localhost:1", before: "PUT /v1/webhooks/hosts/localhost:1"},
	"retryWebhook":         {target: "webhook"},
	"registerWorker":       {body: `{"name":"r","handlers":["remote"]}`},
	"reportJobs":           {body: `{"reports":[]}`},
	"configureStore":       {body: `{"budget":0}`},
	"pinInput":             {body: `{"ref":"` + string(blob.Sum(nil)) + `"}`},
	"readElementFiles":     {query: "contents=true"},
	"createDownloadTicket": {body: `{"url":"/v1/tasks/ID/result"}`},
	"createToken":          {body: `{"name":"carol","role":"user"}`},
	"setSSO":               {body: `{"issuer":"http://127.0.0.1:1","client_id":"a","client_secret":"a","redirect_url":"http://127.0.0.1:1/","rules":[{"group":"a","role":"user"}]}`},
	"removeOwner":          {name: "nobody"},
	"revokeToken":          {name: "dave", before: `POST /v1/tokens {"name":"dave","role":"user"}`},
	"revokeWithWork":       {name: "erin", before: `POST /v1/tokens {"name":"erin","role":"user"}`},
}

// callers lists the tokens of the table's columns. All targets belong to alice, who also owns the
// tokens "viewer", "worker" and "for-bob". The last is a viewer token for bob, and "for-alice" is bob's viewer token for alice.
var callers = []string{"", "worker", "viewer", "for-bob", "for-alice", "bob", "alice", "admin"}

// TestRoles sends a valid request to every route with every role, and compares the refusals with
// testdata/roles.txt. It also checks that every route succeeds for some role, and that each caller
// receives exactly the private data that it may read.
func TestRoles(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.addViewer("for-bob", "alice", "bob")
	f.addViewer("for-alice", "bob", "carol", "alice")
	env := `"env":{"A":"` + ownerCanary + `"}` // ${A%%-*} is the plain canary.
	private := env + `,"stdin":"` + ownerCanary + `","on-failure":"echo ` + ownerCanary + `"`
	shared := map[string]task.ID{
		"done":    f.run("alice", `{"run":"echo $A >file; echo ${A%%-*} | tee $MW_RESULT /dev/stderr","key":"`+ownerCanary+`",`+private+`}`),
		"failed":  f.run("alice", `{"handler":"fail","run":"`+canary+`",`+env+`}`),
		"array":   f.run("alice", `{"run":"echo $A >file; echo {} | tee $MW_RESULT >&2; false","values":["`+canary+`"],`+env+`}`),
		"running": f.submit("alice", `{"run":"'`+must(os.Executable())+`' report \"0.5 ${A%%-*}\"; exec sleep 600","nodes":1,`+private+`}`),
	}
	var w api.SubmittedWorkflow
	must(0, json.Unmarshal([]byte(f.send("alice", "POST /v1/workflows", `{"params":{"p":"`+ownerCanary+`"},"tasks":{"a":{"run":"echo ${p%%-*}",`+private+`}}}`).text), &w))
	shared["workflow"] = w.ID
	receiver := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(receiver.Close)
	f.send("admin", "PUT /v1/webhooks/hosts/"+receiver.Listener.Addr().String(), "")
	shared["webhook"] = f.run("alice", `{"run":"true","webhook":"`+receiver.URL+"/"+ownerCanary+`"}`)
	for f.send("alice", "GET /v1/tasks/"+shared["running"].Short()+"/progress", "").StatusCode != 200 {
		<-time.After(10 * time.Millisecond) // The test's timeout is the deadline.
	}
	target := func(kind string) task.ID {
		switch kind {
		case "new held":
			return f.submit("alice", `{"handler":"echo","hold":true}`)
		case "new suspended":
			return f.suspendedTask(canary)
		case "new streamed":
			w, j := f.runningJob()
			f.expect(204, "", "worker", w.route("stream-items"), `{"sequence":1,"jobs":[{"job":"`+j.ID+`","items":[{"value":"`+canary+`"}]}]}`)
			w.report(j, `"outcome":"done"`)
			f.expect(200, canary, "alice", "GET /v1/tasks/"+j.Task.Short()+"/stream", "")
			return j.Task
		case "new failed":
			return f.run("alice", `{"handler":"fail"}`)
		case "new done":
			return f.run("alice", `{"handler":"echo"}`)
		}
		return shared[kind]
	}
	rows := []string{"# The permissions of each route. The viewer and worker tokens have the same owner as the task.\n" +
		"# for-x is a viewer token for another owner, and for is a viewer token for the task's owner.\n" +
		"# none   worker viewer for-x  for    other  owner  admin"}
	for _, op := range f.server.operations {
		rows = append(rows, f.tryRoute(op, target))
	}
	slices.SortFunc(rows[1:], func(a, b string) int { return strings.Compare(a[60:], b[60:]) })
	got := strings.Join(rows, "\n") + "\n"
	if *update {
		must(0, os.WriteFile("testdata/roles.txt", []byte(got), 0o644))
	}
	sorted := func(text string) []string { return slices.Sorted(strings.Lines(text)) }
	if diff := gocmp.Diff(sorted(string(must(os.ReadFile("testdata/roles.txt")))), sorted(got)); diff != "" {
		t.Errorf("the permissions differ from testdata/roles.txt; review the difference, then run the test with -update:\n%s", diff)
	}
}

// tryRoute calls a route with every token, and returns the route's row of the table.
func (f *fixture) tryRoute(op api.Operation, target func(string) task.ID) string {
	s := samples[op.Name]
	if s.target == "" && strings.Contains(op.Path, "/elements") {
		s.target = "array"
	}
	if strings.HasPrefix(op.Path, "/v1/remote-workers/") {
		s.name = f.register(`{"name":"r","handlers":["remote"]}`).instance
	}
	if strings.Contains(s.body, "JOB") {
		w, j := f.runningJob()
		s.name, s.body = w.instance, strings.ReplaceAll(s.body, "JOB", j.ID)
	}
	if op.Name == api.RemoveNode.Name {
		ctx := f.t.Context()
		must(0, inventory.UpdateNode(ctx, must(f.server.sessions.Session(ctx)), "alice", func(r *inventory.Node) { r.Reason = "broken" }))
	}
	id := target(cmp.Or(s.target, "done"))
	seq, _ := id.Seq()
	fill := strings.NewReplacer("ID", string(id), "{id}", id.Short(), "{name}", cmp.Or(s.name, "alice"), "{path...}", "file", "{ref}", string(blob.Sum(nil)), "{request}", fmt.Sprint(seq+1)).Replace
	prepare := func(token, request string) {
		words := append(strings.SplitN(fill(request), " ", 3), "")
		if r := f.send(token, words[0]+" "+words[1], words[2]); r.StatusCode >= 300 {
			f.t.Errorf("%s: %s", request, r.text)
		}
	}
	if strings.HasPrefix(op.Path, "/v1/schedules") {
		f.send("admin", "DELETE /v1/schedules/alice", "") // An administrator may have replaced the schedule.
		prepare("alice", putSchedule)
	}
	if s.before != "" {
		prepare("admin", s.before)
	}
	row, succeeded, last := " ", false, ""
	cells, replies := make(map[string]string), make(map[string]reply)
	for _, token := range callers {
		r := f.send(token, op.Method+" "+fill(op.Path)+"?"+s.query, fill(s.body))
		cell := "yes"
		if r.StatusCode == 401 || strings.Contains(r.text, `"code":"forbidden"`) {
			cell = "-"
		}
		row += fmt.Sprintf(" %-6s", cell)
		succeeded, last = succeeded || cell == "yes" && r.StatusCode < 300, r.text
		cells[token], replies[token] = cell, r
		leaked := contains(r.text, canary)
		if token == "for-alice" {
			leaked = contains(r.text, ownerCanary)
		}
		// A problem may quote the caller's own request.
		if leaked && token != "alice" && token != "admin" && !strings.Contains(s.query, canary) {
			f.t.Errorf("%s reveals private data to %q: %.2000s", op.Name, token, r.text)
		}
	}
	if !succeeded && !op.Public { // A sign-in needs a provider.
		f.t.Errorf("%s never succeeded; add a valid request to samples. The last response was: %s", op.Name, last)
	}
	f.checkViewers(op, cells, replies)
	return fmt.Sprintf("%-60s%s %s", row, op.Path, op.Method)
}

// checkViewers compares the responses to the viewer tokens that list owners with those to a plain viewer and to the owner.
func (f *fixture) checkViewers(op api.Operation, cells map[string]string, replies map[string]reply) {
	isTicket := op.Name == api.CreateTicket.Name // The download checks the owner.
	readsTask := op.Own && onlyReads(op.Route) && !slices.Contains(withheld, op.Name)
	if op.Viewable != (readsTask || isTicket) {
		f.t.Errorf("%s has Viewable: %t; a route that only reads a task needs Viewable or an entry in withheld", op.Name, op.Viewable)
	}
	if !isTicket && cells["for-bob"] != cells["viewer"] {
		f.t.Errorf("%s: a viewer for another owner got %q, and a plain viewer got %q", op.Name, cells["for-bob"], cells["viewer"])
	}
	got, owner := replies["for-alice"], replies["alice"]
	if !op.Viewable && cells["viewer"] == "-" {
		if cells["for-alice"] != "-" {
			f.t.Errorf("%s admits a viewer for the owner: %.500s", op.Name, got.text)
		}
		return
	}
	ownerHasData := contains(strings.ReplaceAll(owner.text, ownerCanary, ""), canary)
	if got.StatusCode != owner.StatusCode || ownerHasData && !contains(got.text, canary) {
		f.t.Errorf("%s: a viewer for the owner got %d %.1000s\nthe owner got %d %.1000s", op.Name, got.StatusCode, got.text, owner.StatusCode, owner.text)
	}
}
