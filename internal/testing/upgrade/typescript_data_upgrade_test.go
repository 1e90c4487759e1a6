package upgrade_test

import (
	"io"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
)

// The recording has five runs of the function in typescript/test/programs/released_trip.ts, which
// typescript/test/released.test.ts finishes. These are their keys, and the stages that they have published.
var tripStages = map[string]string{
	"archived": "shipped",  // has succeeded, so the history has only its state
	"failure":  "shipping", // has failed in its last step
	"select":   "deciding",
	"cancel":   "deciding",
	"child":    "gated", // waits for a held child
}

func TestLongPublishedStateIsKept(t *testing.T) {
	forEachRecording(t, withRecording("typescript", releases[5:]), testPublishedState)
}

func testPublishedState(t *testing.T, r recorded) {
	if recording() {
		recordTypeScript(t, r)
	}
	addr := holdAddress(t)
	c := r.resume(t, "typescript", clustertest.Config{Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, "MW_MASTER_API_LISTEN=" + addr},
	})})
	must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)
	token := r.lines(t, "typescript-tokens.txt")[0]
	for key, stage := range tripStages {
		url := "http://" + addr + "/v1/tasks/" + taskID(asUser(t, c, addr, token), key) + "/published-state"
		request := must(http.NewRequestWithContext(t.Context(), "GET", url, nil))(t)
		request.Header.Set("Authorization", "Bearer "+token)
		response := must(http.DefaultClient.Do(request))(t)
		got := string(must(io.ReadAll(response.Body))(t))
		check(t, response.Body.Close())
		if want := `{"stage":"` + stage + `"}`; !strings.Contains(strings.ReplaceAll(got, `\`, ""), want) {
			t.Errorf("published state of %s: got %s, want %s", key, got, want)
		}
	}
}

// buildNodePackage compiles the release's Node.js package with the working tree's recording programs, and returns
// the package's directory.
func (r recorded) buildNodePackage(t *testing.T) string {
	dir := t.TempDir()
	check(t, upgrade.Extract(string(r)+":typescript", dir))
	for _, file := range must(filepath.Glob("../../../typescript/test/programs/released_*.ts"))(t) {
		install(t, file, filepath.Join(dir, "test/programs", filepath.Base(file)))
	}
	build := exec.Command("sh", "-ec", "node prepare.js; node_modules/.bin/tsc --project tsconfig.test.json")
	build.Dir, build.Stdout, build.Stderr = dir, t.Output(), t.Output()
	check(t, build.Run())
	return dir
}

// recordTypeScript records a queue with the Node.js package's journals.
func recordTypeScript(t *testing.T, r recorded) {
	node := r.buildNodePackage(t)
	programs := filepath.Join(node, "build/test/programs")

	dir, addr := t.TempDir(), holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: withEnv(map[string][]string{
		"archiver": {"MW_MASTER_API_LISTEN=" + addr, "MW_MASTER_RETENTION=1ms"},
		"master":   {"MW_MASTER_API_LISTEN=" + addr},
	})})
	archiver := must(c.StartMaster("archiver"))(t)
	awaitAPI(t, addr)
	token, workerToken := mw(t, c, "token", "create", "alice"), mw(t, c, "token", "create", "--role", "worker", "workers")
	r.write(t, "typescript-tokens.txt", token+workerToken)
	alice := asUser(t, c, addr, token)
	stopNode := startProgram(t, tokenEnv(addr, workerToken),
		"node", filepath.Join(node, "bin/mwqueue.js"), "worker", filepath.Join(programs, "released_trip.js"))

	mailbox := strings.TrimSpace(alice("submit", "--detach", "--key", "mailbox", "--hold", "--handler", "ts-mailbox", "null"))
	book := func(key string) {
		alice("submit", "--detach", "--key", key, "--handler", "ts-book", `{"name":"`+key+`","mailbox":"`+mailbox+`"}`)
	}
	book("archived")
	alice("send", "key=archived", "approval", `"alice"`)
	alice("wait", "key=archived")
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "["+mailbox+"]\n" })
	stop(t, archiver)
	master := must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)

	for _, key := range []string{"cancel", "failure", "select"} {
		book(key)
		awaitStatus(t, alice, key, `suspended.*decision`)
	}
	alice("send", "key=failure", "approval", `"alice"`)
	awaitStatus(t, alice, "failure", "the carrier is closed")
	book("child")
	awaitStatus(t, alice, "child", "gated")
	awaitStatus(t, alice, "child", `suspended.*`+taskID(alice, "child-gate"))
	alice("send", "key=child", "approval", `"alice"`)

	stopNode()
	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "typescript")
}
