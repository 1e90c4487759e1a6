package upgrade_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// The recording has four tasks for Go and four for Python, named like "go-select". They run the same declared function.
// Two wait in a select, of which one gets cancelled. One waits for a child, and one has failed in its last step.
// python/tests/test_released_data.py finishes the Python tasks.
var declaredStops = []string{"cancel", "child", "failure", "select"}

func TestLongDeclaredFunctionsResume(t *testing.T) {
	forEachRecording(t, withRecording("declared", releases[4:]), testDeclaredFunctions)
}

func testDeclaredFunctions(t *testing.T, r recorded) {
	program := r.program(t, "durable")
	if recording() {
		recordDeclaredFunctions(t, r, program)
	}
	addr, stepLog := holdAddress(t), filepath.Join(t.TempDir(), "steps")
	c := r.resume(t, "declared", clustertest.Config{Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, "MW_MASTER_API_LISTEN=" + addr},
		"other":  {workerPath(t, r.binary(t), "true")},
	})})
	must(c.StartMaster("master"))(t)
	startWorker(t, c, "other", 1)
	awaitAPI(t, addr)
	tokens := r.lines(t, "declared-tokens.txt")
	startProgram(t, append(tokenEnv(addr, tokens[1]), "STEP_LOG="+stepLog), program)
	alice := asUser(t, c, addr, tokens[0])

	alice("send", "key=go-select", "veto", `"too late"`)
	alice("send", "key=go-select", "approval", `"alice"`)
	alice("release", "key=go-child-gate")
	alice("resume", "key=go-failure")
	alice("cancel", "key=go-cancel")
	for _, name := range []string{"go-select", "go-child", "go-failure"} {
		alice("wait", "--timeout", "50s", "key="+name)
		const want = "charge sold-out-7 retried packed lost ab sent vetoed-false alice ship"
		if got := strings.Trim(alice("results", "key="+name), "\"\n"); got != want {
			t.Errorf("result of %s: got %q, want %q", name, got, want)
		}
	}
	awaitStatus(t, alice, "go-cancel", `"state":"cancelled"`, "-o", "jsonl")

	steps := strings.Split(strings.TrimSpace(string(must(os.ReadFile(stepLog))(t))), "\n")
	wantSteps := []string{"go-cancel refund", "go-child gate", "go-child ship", "go-failure ship", "go-select ship"}
	if diff := cmp.Diff(wantSteps, slices.Sorted(slices.Values(steps))); diff != "" {
		t.Errorf("steps and children that ran after the upgrade (-want +got):\n%s", diff)
	}
	alice("release", "key=mailbox")
	alice("wait", "--timeout", "50s", "key=mailbox")
	senders := strings.Fields(strings.ReplaceAll(alice("logs", "key=mailbox"), `"`, ""))
	if diff := cmp.Diff([]string{"go-cancel", "go-child", "go-failure", "go-select"}, slices.Sorted(slices.Values(senders))); diff != "" {
		t.Errorf("senders of the mailbox's messages (-want +got):\n%s", diff)
	}
}

func recordDeclaredFunctions(t *testing.T, r recorded, program string) {
	dir, addr := t.TempDir(), holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: withEnv(map[string][]string{"master": {"MW_MASTER_API_LISTEN=" + addr}})})
	master := must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)
	token, workerToken := mw(t, c, "token", "create", "alice"), mw(t, c, "token", "create", "--role", "worker", "workers")
	r.write(t, "declared-tokens.txt", token+workerToken)
	alice := asUser(t, c, addr, token)
	python := r.pythonModule(t, "released_booking")
	stopGo, stopPython := startProgram(t, tokenEnv(addr, workerToken), program), python.startWorker(tokenEnv(addr, workerToken), 1)

	python.run(tokenEnv(addr, token), declaredStops...)
	mailbox := strings.TrimSpace(alice("submit", "--detach", "--key", "mailbox", "--hold", "while mw receive --timeout 0 seen; do echo; done"))
	for _, stop := range declaredStops {
		alice("submit", "--detach", "--key", "go-"+stop, "--handler", "go-book",
			fmt.Sprintf(`{"name":"go-%s","mailbox":%q,"gated":%t}`, stop, mailbox, stop == "child"))
	}
	for _, language := range []string{"go", "python"} {
		for _, stop := range []string{"cancel", "failure", "select"} {
			awaitStatus(t, alice, language+"-"+stop, `suspended.*decision`)
		}
		await(t, "the gate", func() bool {
			gate, _ := tryWithEnv(t, c, tokenEnv(addr, token), "status", "-o", "id", "key="+language+"-child-gate") // It fails at first.
			return gate != ""
		})
		awaitStatus(t, alice, language+"-child", `suspended.*`+taskID(alice, language+"-child-gate"))
		alice("send", "key="+language+"-child", "approval", `"alice"`)
		alice("send", "key="+language+"-failure", "approval", `"alice"`)
		awaitStatus(t, alice, language+"-failure", "the carrier is closed")
	}

	stopGo()
	stopPython()
	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "declared")
}
