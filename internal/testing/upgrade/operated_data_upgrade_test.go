package upgrade_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// largePadding makes a command so long that the history stores its spec as a separate definition.
var largePadding = "; : " + strings.Repeat("x", 3000)

func TestLongOperatedDataResumes(t *testing.T) {
	forEachRecording(t, withRecording("operated", releases[4:]), testOperatedData)
}

// testOperatedData resumes a queue with stored definitions, a removed owner and disconnected attempts.
func testOperatedData(t *testing.T, r recorded) {
	if recording() {
		recordOperatedData(t, r)
	}
	addr := holdAddress(t)
	c := r.resume(t, "operated", clustertest.Config{Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, "MW_MASTER_API_LISTEN=" + addr},
		"other":  {workerPath(t, r.binary(t), `echo "$@"`)},
	})})
	must(c.StartMaster("master"))(t)
	startWorker(t, c, "other", 4)
	awaitAPI(t, addr)
	tokens := r.lines(t, "operated-tokens.txt")
	admin := func(args ...string) string { return mw(t, c, args...) }
	expect := func(t *testing.T, what, got, want string) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %q, want %q", what, got, want)
		}
	}

	t.Run("stored definitions", func(t *testing.T) {
		alice := asUser(t, c, addr, tokens[0])
		retry := strings.TrimSpace(alice("retry", "key=large"))
		alice("wait", "--timeout", "50s", retry)
		expect(t, "output of the retry", alice("logs", retry), "large\n")
		resumed := strings.TrimSpace(alice("resume", "key=failed"))
		alice("wait", "--timeout", "50s", resumed)
		expect(t, "output of the resumed task", alice("logs", resumed), "resumed\n")
	})

	t.Run("removed owner", func(t *testing.T) {
		removed, successor := tokenEnv(addr, tokens[1]), tokenEnv(addr, tokens[2])
		if _, err := tryWithEnv(t, c, removed, "ps"); err == nil {
			t.Error("the removed owner's token is accepted")
		}
		old := strings.TrimSpace(admin("ps", "--name", "private", "-o", "id"))
		expect(t, "output for an administrator", admin("logs", old), "private\n")
		for _, command := range []string{"logs", "retry"} {
			if _, err := tryWithEnv(t, c, successor, command, old); exitCode(err) != 77 {
				t.Errorf("mw %s of the removed owner's task: got %v, want exit code 77", command, err)
			}
		}
		bob := asUser(t, c, addr, tokens[2])
		expect(t, "output with the removed owner's key", bob("submit", "--key", "bob", "echo new"), "new\n")
		expect(t, "the new owner's secret", bob("submit", "--secret", "PRIVATE", "echo $PRIVATE | tr a-z A-Z"), "SECOND-VALUE\n")
	})

	t.Run("disconnected attempts", func(t *testing.T) {
		awaitStatus(t, admin, "command", "disconnected")
		awaitStatus(t, admin, "array", "disconnected")
		admin("submit", "true") // The master has had the chance to assign the other tasks.
		awaitStatus(t, admin, "limited", `"state":"waiting"`, "-o", "jsonl")
		expect(t, "attempts on the new worker", linesWith(admin("ps", "--name", "cut-off", "-o", "jsonl"), `"worker":"other`), "")

		admin("workers", "dead", "lost")
		admin("wait", "--timeout", "50s", "key=command", "key=array", "key=limited")
		expect(t, "output of the next attempt", admin("logs", "key=command"), "attempt 2\n")
		expect(t, "output of the element's next attempt", admin("logs", "key=array"), "attempt 2\n")
	})
}

func recordOperatedData(t *testing.T, r recorded) {
	dir, addr := t.TempDir(), holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, SessionTimeout: 20 * time.Second, Via: withEnv(map[string][]string{
		"archiver": {"MW_MASTER_API_LISTEN=" + addr, "MW_MASTER_RETENTION=1ms"},
		"master":   {"MW_MASTER_API_LISTEN=" + addr},
		"lost":     {workerPath(t, r.binary(t), "exit 1")},
	})})
	archiver := must(c.StartMaster("archiver"))(t)
	worker := startWorker(t, c, "lost", 4)
	awaitAPI(t, addr)
	admin := func(args ...string) string { return mw(t, c, args...) }
	aliceToken := admin("token", "create", "alice")
	alice := asUser(t, c, addr, aliceToken)
	alice("submit", "--key", "large", "echo large"+largePadding)
	alice("submit", "--detach", "--key", "failed", "step-log resumed || exit"+largePadding)
	await(t, "the history", func() bool { return admin("zk", "ls", "/tasks") == "[]\n" })
	stop(t, archiver)
	master := must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)

	removedToken := admin("token", "create", "bob")
	bob := asUser(t, c, addr, removedToken)
	bob("secret", "set", "PRIVATE", "--file", writeSecret(t, "first-value"))
	bob("submit", "--key", "bob", "--name", "private", "echo private")
	admin("owner", "rm", "bob")
	successorToken := admin("token", "create", "bob")
	asUser(t, c, addr, successorToken)("secret", "set", "PRIVATE", "--file", writeSecret(t, "second-value"))
	r.write(t, "operated-tokens.txt", aliceToken+removedToken+successorToken)

	admin("limit", "set", "db", "1")
	const command = "step-log attempt $MW_ATTEMPT || { echo started; sleep 300; }"
	submit(t, c, "cut-off", "--key", "command", "--lost-after", "30d", "--need", "db=1", command)
	submit(t, c, "cut-off", "--key", "array", "--lost-after", "30d", "--array", "1", command)
	for _, id := range []string{taskID(admin, "command"), taskID(admin, "array") + ".1"} {
		await(t, "the start of "+id, func() bool {
			output, _ := try(t, c, "logs", id) // It may fail before the start.
			return output == "started\n"
		})
	}
	submit(t, c, "limited", "--key", "limited", "--need", "db=1", "true")
	check(t, worker.Pause())
	awaitStatus(t, admin, "command", "disconnected")

	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "operated")
}

func writeSecret(t *testing.T, value string) (path string) {
	path = filepath.Join(t.TempDir(), "secret")
	check(t, os.WriteFile(path, []byte(value), 0o600))
	return path
}
