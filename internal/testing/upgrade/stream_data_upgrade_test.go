package upgrade_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestLongStreamsContinue(t *testing.T) {
	forEachRecording(t, withRecording("streams", releases[7:]), testStreams)
}

// testStreams reads the streams of finished tasks, and continues the stream of a suspended function. The tests of
// Python and TypeScript continue their own functions. A stream's lifetime counts from the master's start.
func testStreams(t *testing.T, r recorded) {
	program := r.program(t, "library")
	if recording() {
		recordStreams(t, r, program)
	}
	q := r.openOwnedQueue(t, "streams")
	q.startMaster("master")
	startProgram(t, q.workerEnv(), program, "work")
	q.alice("send", "key=go-story", "approval", `"alice"`)

	var chatter []streamItem
	for n := range 300 {
		chatter = append(chatter, streamItem{Value: float64(1000 + n), Attempt: 1})
	}
	chatter = append(chatter, streamItem{Gap: true}, streamItem{Value: "last", Attempt: 1})
	story := []streamItem{
		{Value: "title", Attempt: 1},
		{Value: "first", Attempt: 1, Step: "chapter", Try: 1},
		{Value: "pause", Attempt: 1},
		{Value: "alice", Attempt: 2},
		{Value: "second", Attempt: 2, Step: "chapter#2", Try: 1},
	}
	for _, tt := range []struct {
		key, after string
		want       []streamItem
	}{
		{"chatter", "", chatter},
		{"chatter", r.lines(t, "streams-cursor.txt")[0], chatter[savedPosition+1:]},
		{"array", "", []streamItem{{Value: map[string]any{"word": "only"}, Attempt: 1, Element: new(0)}}},
		{"go-story", "", story},
	} {
		got, _ := q.readStream(tt.key, tt.after)
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("stream of %s after %q (-want +got):\n%s", tt.key, tt.after, diff)
		}
	}
}

// savedPosition is the index of the item whose cursor a reader has kept from before the upgrade.
const savedPosition = 100

type streamItem struct {
	Value        any
	Gap          bool
	Step         string
	Attempt, Try int
	Element      *int
}

// readStream follows the server-sent events of the task with a key until the task has finished.
func (q *ownedQueue) readStream(key, after string) (items []streamItem, cursors []string) {
	url := fmt.Sprintf("http://%s/v1/tasks/%s/stream", q.addr, taskID(q.alice, key))
	request := must(http.NewRequestWithContext(q.t.Context(), "GET", url, nil))(q.t)
	request.Header.Set("Authorization", "Bearer "+q.token)
	request.Header.Set("Last-Event-ID", after)
	response := must((&http.Client{Timeout: time.Minute}).Do(request))(q.t)
	defer response.Body.Close()
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ": "); {
		case field == "event" && value == "end":
			return items, cursors
		case field == "id":
			cursors = append(cursors, value)
		case field == "data":
			var item streamItem
			check(q.t, json.Unmarshal([]byte(value), &item))
			items = append(items, item)
		}
	}
	q.t.Fatalf("the stream of %s has no end: status %d, items %v", key, response.StatusCode, items)
	return nil, nil
}

func recordStreams(t *testing.T, r recorded, program string) {
	node, python := r.buildNodePackage(t), r.pythonModule(t, "released_story")
	q := r.newOwnedQueue(t, "true")
	workers := []func(){
		startProgram(t, q.workerEnv(), program, "work"),
		python.startWorker(q.workerEnv(), 1),
		startProgram(t, q.workerEnv(),
			"node", filepath.Join(node, "bin/mwqueue.js"), "worker", filepath.Join(node, "build/test/programs/released_story.js")),
	}
	q.run(q.aliceEnv(), program, "emit")
	python.run(q.aliceEnv())
	q.alice("submit", "--detach", "--key", "ts-story", "--handler", "ts-story", "null")
	q.alice("wait", "key=chatter", "key=array")
	for _, key := range []string{"go-story", "python-story", "ts-story"} {
		awaitStatus(t, q.alice, key, "suspended.*approval")
	}
	_, cursors := q.readStream("chatter", "")
	r.write(t, "streams-cursor.txt", cursors[savedPosition]+"\n")
	for _, stop := range workers {
		stop()
	}
	q.save(r, "streams")
}
