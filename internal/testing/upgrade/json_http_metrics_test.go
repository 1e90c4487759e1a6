package upgrade_test

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"mime"
	"net/http"
	"net/http/cookiejar"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// The commands and routes below refer to the tasks that startSampleQueue submits.
var (
	// jsonCommands are run with "-o json".
	jsonCommands = []string{
		"ps", "status 0", "status 1", "status 2", "status 3", "status 4", "status 2.1", "explain 4", "explain 5", "explain 6",
		"events", "results 2", "files 0", "workers", "queue", "limit", "cron", "cron show yearly", "version", "server status",
	}

	// exitCodeCommands are run for their exit codes.
	exitCodeCommands = []string{"wait 0", "wait 1", "wait 2", "wait --timeout 1ms 4", "status 999", "results 4", "ps --no-such-flag", "no-such-command"}

	// masterRoutes include the routes of the web UI.
	masterRoutes = []string{
		"/", "/healthz", "/api/board", "/metrics", "/page/live", "/page/tasks", "/page/task?id=0", "/page/task?id=1",
		"/page/task?id=2", "/page/task?id=3", "/page/task?id=4", "/page/task?id=999", "/page/workers", "/page/queues", "/page/schedules",
		"/page/service", "/page/tree?path=/tasks", "/page/output?id=0", "/page/whole?id=0&attempt=1&stream=stdout",
	}

	workerRoutes = []string{"/healthz", "/metrics", "/progress", "/output/task-0000000000/1/stdout"}

	// webActions are posted to /page/do in this order. Together they leave the queue's settings
	// unchanged, because each pause or drain is undone by the next action.
	webActions = []string{
		`{"do":"drain","name":"worker"}`, `{"do":"undrain","name":"worker"}`,
		`{"do":"pause queue","name":"batch"}`, `{"do":"resume queue","name":"batch"}`,
		`{"do":"pause schedule","name":"yearly"}`, `{"do":"resume schedule","name":"yearly"}`,
		`{"do":"set queue","name":"batch","weight":3,"most":5}`, `{"do":"set limit","name":"db","limit":"2"}`,
		`{"do":"release","name":"5"}`, `{"do":"cancel","name":"4"}`, `{"do":"cancel","name":"0"}`, `{"do":"retry","name":"1"}`,
	}
)

func TestLongInterfacesAreKept(t *testing.T) { forEachRecording(t, releases[1:], testInterfaces) }

// testInterfaces checks everything that scripts and dashboards read from a running queue: the
// names and types of JSON fields, exit codes, HTTP routes and their status codes, and metrics.
func testInterfaces(t *testing.T, r recorded) {
	q := startSampleQueue(t, r.binary(t))
	found := q.observe(t)
	if recording() {
		// Observe twice and record only the names that appear both times, to leave out names from a
		// transient state.
		time.Sleep(3 * time.Second)
		later := q.observe(t)
		maps.DeleteFunc(found, func(name string, _ bool) bool { return !later[name] })
	} else {
		// Some fields appear only after the master's next update.
		for deadline := time.Now().Add(20 * time.Second); len(r.missingNames(t, "interfaces.txt", found)) > 0 && time.Now().Before(deadline); {
			t.Log("not seen yet:", r.missingNames(t, "interfaces.txt", found))
			maps.Copy(found, q.observe(t))
		}
	}
	for _, name := range r.missingNames(t, "interfaces.txt", found) {
		t.Errorf("missing: %s", name)
	}

	actions := make(nameSet)
	for _, body := range webActions {
		actions.addResponse(t, "POST /page/do "+body, must(q.browser.Post(q.master+"/page/do", "application/json", strings.NewReader(body)))(t))
	}
	for _, name := range r.missingNames(t, "web-actions.txt", actions) {
		t.Errorf("missing: %s", name)
	}
}

// A sampleQueue is a running queue that uses most features.
type sampleQueue struct {
	*clustertest.Cluster
	master, worker string       // base URLs
	browser        *http.Client // logged in to the web UI
}

func startSampleQueue(t *testing.T, binary string) sampleQueue {
	c := start(t, clustertest.Config{Binary: binary})
	master := must(c.StartMaster("master"))(t)
	startWorker(t, c, "worker", 2)
	mw(t, c, "queue", "set", "batch", "--weight", "3", "--limit", "5")
	mw(t, c, "limit", "set", "db", "2")
	mw(t, c, "limit", "set", "api", "10/s")
	mw(t, c, "cron", "add", "yearly", "0 3 1 1 *", "--zone", "UTC", "true")
	mw(t, c, "submit", "--name", "done", "--key", "k", "--env", "A=1", "--timeout", "1h", "echo out; echo err >&2; echo f > f; echo 1 > $MW_RESULT")
	try(t, c, "submit", "--name", "failed", "--retries", "1", "--backoff", "1ms..1ms", "--", "false")
	try(t, c, "each", "--name", "array", "--dir", "/", "echo {} > $MW_RESULT; test {} = a", ":::", "a", "b")
	running := submit(t, c, "running", "--queue", "batch", "--need", "db=1", binary+" report 0.5 half; sleep 600")
	submit(t, c, "unplaceable", "--gpus", "64", "--on", "disk=none", "--priority", "1", "true")
	submit(t, c, "held", "--hold", "--in", "24h", "true")
	submit(t, c, "dependent", "--after", running, "true")
	await(t, "the progress report", func() bool { return strings.Contains(mw(t, c, "status", "-o", "jsonl", running), `"part":0.5`) })

	var worker struct{ Addr string }
	check(t, json.Unmarshal([]byte(mw(t, c, "workers", "-o", "jsonl")), &worker))
	q := sampleQueue{c, "http://" + master.Addr, "http://" + worker.Addr, &http.Client{Jar: must(cookiejar.New(nil))(t), Timeout: time.Minute}}
	login := regexp.MustCompile(`/\?key=\w+`).Find(must(os.ReadFile(master.Log))(t))
	must(q.browser.Get(q.master + string(login)))(t).Body.Close()
	return q
}

// observe runs every command and requests every route.
func (q sampleQueue) observe(t *testing.T) nameSet {
	found := make(nameSet)
	for _, command := range jsonCommands {
		var value any
		if out, err := try(t, q.Cluster, strings.Fields("-o json "+command)...); json.Unmarshal([]byte(out), &value) != nil {
			t.Fatalf("mw %s printed no JSON: %v\n%s", command, err, out)
		}
		found.addJSON("mw "+command+":", "", value, stateFields)
	}
	for _, command := range exitCodeCommands {
		_, err := try(t, q.Cluster, strings.Fields(command)...)
		found.add("mw", command+": exit code", exitCode(err))
	}
	for _, route := range masterRoutes {
		found.addResponse(t, "master GET "+route, must(q.browser.Get(q.master+route))(t))
	}
	for _, route := range workerRoutes {
		found.addResponse(t, "worker GET "+route, must(q.browser.Get(q.worker+route))(t))
	}
	return found
}

// stateFields lists the fields in the CLI's JSON output for which the values are recorded too,
// because scripts compare those values.
var stateFields = []string{"state", "status", "outcome", "event", "exit"}

// variableKeys matches the JSON paths that depend on the machine or on a random ID.
var variableKeys = regexp.MustCompile(`worker-[0-9a-f]{8}|\.offers|\.cpu_ms|\.env\.[A-Z_]{2,}`)

// addJSON adds the path and type of every field in value. For the fields in withValues, it adds the value too.
func (s nameSet) addJSON(source, path string, value any, withValues []string) {
	if variableKeys.MatchString(path) {
		return
	}
	switch value := value.(type) {
	case map[string]any:
		for key, field := range value {
			s.addJSON(source, path+"."+key, field, withValues)
		}
	case []any:
		for _, element := range value {
			s.addJSON(source, path+"[]", element, withValues)
		}
	case nil:
	default:
		if slices.Contains(withValues, path[strings.LastIndex(path, ".")+1:]) {
			s.add(source, path, "=", value)
		} else {
			s.add(source, path, fmt.Sprintf("%T", value))
		}
	}
}

var (
	metricSample = regexp.MustCompile(`(?m)^(\w+)\{(.*)\}`)
	metricLabel  = regexp.MustCompile(`(\w+)="`)
)

// addResponse adds an HTTP response's status code and media type to the set. It also adds the JSON
// fields in the body, or the metrics and their label names. Of a streaming response, it reads only
// the first value.
func (s nameSet) addResponse(t *testing.T, source string, r *http.Response) {
	defer r.Body.Close()
	source += ":"
	mediaType, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type"))
	s.add(source, r.StatusCode, mediaType)
	switch {
	case strings.HasSuffix(mediaType, "json"):
		var value any
		check(t, json.NewDecoder(r.Body).Decode(&value))
		s.addJSON(source, "", value, nil)
	case r.Request.URL.Path == "/metrics":
		text := string(must(io.ReadAll(r.Body))(t))
		for _, line := range metricType.FindAllString(text, -1) {
			s.add(source, line)
		}
		for _, sample := range metricSample.FindAllStringSubmatch(text, -1) {
			for _, label := range metricLabel.FindAllStringSubmatch(sample[2], -1) {
				s.add(source, sample[1], "label", label[1])
			}
		}
	}
}
