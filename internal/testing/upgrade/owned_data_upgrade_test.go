package upgrade_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/client"
)

func TestLongOwnedDataResumes(t *testing.T) {
	forEachRecording(t, withRecording("owned", releases[2:]), testOwnedData)
}

// ownedWorkflow stops at a gate. Its later steps need a seal, a private secret, and blobs of the first step.
const ownedWorkflow = `name: pipeline
tasks:
  list: {run: 'echo inherited > part.txt; printf "a\nb\n" > $MW_RESULT'}
  gate: {after: list, hold: true, run: "true"}
  each: {each-from: list, after: gate, run: "echo item {} | tee $MW_RESULT"}
  last: {after: [list, each], inherit-files: true, secret: [PRIVATE], run: 'cat part.txt; echo $PRIVATE | tr a-z A-Z'}
`

// ownedArtifacts produces output, a result and a file that only the blob store keeps.
const ownedArtifacts = "seq 3000; seq 1000 > $MW_RESULT; mkdir out; echo kept > out/artifact.txt"

// testOwnedData resumes a queue with tokens, secrets, a workflow and a blob store. The recorded worker's
// directory is gone.
func testOwnedData(t *testing.T, r recorded) {
	if recording() {
		recordOwnedData(t, r)
	}
	dir, addr := t.TempDir(), holdAddress(t)
	r.unpack(t, "blobs", filepath.Join(dir, "blobs"))
	c := r.resume(t, "owned", clustertest.Config{Dir: dir, Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, "MW_MASTER_API_LISTEN=" + addr},
	})})
	relocateStore(t, c, filepath.Join(dir, "blobs"))
	must(c.StartMaster("master"))(t)
	startWorker(t, c, "other", 2)
	awaitAPI(t, addr)
	mw(t, c, "store", "gc")

	tokens := r.lines(t, "owned-tokens.txt")
	if _, err := tryWithEnv(t, c, tokenEnv(addr, tokens[1]), "ps"); err == nil {
		t.Error("a revoked token is accepted")
	}
	alice := asUser(t, c, addr, tokens[0])
	id := func(name string) string { return strings.TrimSpace(alice("ps", "--name", name, "-o", "id")) }
	pipeline := id("pipeline")
	alice("release", id("inputs"), pipeline+"/gate")
	alice("wait", "--timeout", "40s", id("inputs"), pipeline)

	var report strings.Builder
	for _, name := range []string{"archived", "finished"} {
		files := t.TempDir()
		alice("files", "-C", files, id(name))
		data := alice("logs", id(name)) + alice("results", id(name))
		fmt.Fprintf(&report, "%s: %d bytes, %x\n", name, len(data), sha256.Sum256([]byte(data)))
		report.Write(must(os.ReadFile(filepath.Join(files, "out", "artifact.txt")))(t))
	}
	for _, task := range []string{id("array"), id("inputs"), pipeline + "/each", pipeline + "/last"} {
		report.WriteString(alice("logs", task))
	}
	report.WriteString(alice("logs", "--follow", strings.TrimSpace(alice("cron", "run", "yearly"))))
	report.WriteString(alice(submitWithInput(t)...))
	r.compare(t, "owned-output.txt", report.String())
}

// asUser returns a function that runs commands over the API with a token.
func asUser(t *testing.T, c *clustertest.Cluster, addr, token string) func(...string) string {
	return func(args ...string) string {
		t.Helper()
		return must(tryWithEnv(t, c, tokenEnv(addr, token), args...))(t)
	}
}

func tokenEnv(addr, token string) []string {
	return []string{"MW_URL=http://" + addr, "MW_TOKEN=" + strings.TrimSpace(token)}
}

// submitWithInput returns a command line that submits a held task with an idempotency key and a new input file.
func submitWithInput(t *testing.T) []string {
	input := filepath.Join(t.TempDir(), "input.txt")
	check(t, os.WriteFile(input, []byte("uploaded\n"), 0o644))
	return []string{"submit", "--detach", "--hold", "--name", "inputs", "--key", "inputs", "--input", input, "--secret", "SHARED",
		"cat input.txt; echo $SHARED | tr a-z A-Z"}
}

// relocateStore replaces the recorded path of the blob store, as if dir were mounted at that path.
func relocateStore(t *testing.T, c *clustertest.Cluster, dir string) {
	zk := must(client.Dial(t.Context(), client.Config{Servers: []string{c.Servers()}}))(t)
	defer zk.Close()
	data, _, err := zk.Get(t.Context(), "/blobstore", false)
	check(t, err)
	old := regexp.MustCompile(`"url":"([^"]+)"`).FindSubmatch(data)[1]
	must(zk.Set(t.Context(), "/blobstore", bytes.ReplaceAll(data, old, []byte(dir)), -1))(t)
}

func recordOwnedData(t *testing.T, r recorded) {
	dir, addr := t.TempDir(), holdAddress(t)
	file := func(name, text string) string {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		return filepath.Join(dir, name)
	}
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: withEnv(map[string][]string{
		"archiver": {"MW_MASTER_API_LISTEN=" + addr, "MW_MASTER_RETENTION=1ms"},
		"master":   {"MW_MASTER_API_LISTEN=" + addr},
	})})
	archiver := must(c.StartMaster("archiver"))(t)
	worker := startWorker(t, c, "worker", 2)
	awaitAPI(t, addr)
	mw(t, c, "store", "set", filepath.Join(dir, "blobs"))
	token := mw(t, c, "token", "create", "alice")
	r.write(t, "owned-tokens.txt", token+mw(t, c, "token", "create", "revoked"))
	mw(t, c, "token", "revoke", "revoked")
	alice := asUser(t, c, addr, token)
	alice("submit", "--name", "archived", ownedArtifacts)
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "[]\n" })
	stop(t, archiver)

	master := must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)
	mw(t, c, "secret", "set", "SHARED", "--file", file("shared", "shared-value"))
	alice("secret", "set", "PRIVATE", "--file", file("private", "private-value"))
	alice("submit", "--name", "finished", ownedArtifacts)
	alice("each", "--name", "array", "--dir", "/", "echo element {}", ":::", "a", "b")
	alice(submitWithInput(t)...)
	alice("cron", "add", "yearly", "0 3 1 1 *", "--zone", "UTC", "--secret", "PRIVATE", "echo scheduled $PRIVATE | tr a-z A-Z")
	alice("cron", "pause", "yearly")
	alice("submit", "--detach", "--file", file("pipeline.yaml", ownedWorkflow))
	alice("wait", strings.TrimSpace(alice("ps", "--name", "pipeline", "-o", "id"))+"/list")

	stop(t, worker)
	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "owned")
	check(t, os.RemoveAll(r.path("blobs")))
	check(t, os.CopyFS(r.path("blobs"), os.DirFS(filepath.Join(dir, "blobs"))))
}
