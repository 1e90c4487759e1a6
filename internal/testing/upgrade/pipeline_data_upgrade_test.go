package upgrade_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/testing/clustertest"
)

// These files were written for 1.4.0. Do not adapt them: the recordings hold their runs and schedules.
var pipelineFiles = map[string]string{
	"run.yaml": `version: 2
params: {run: "", region: eu}
tasks:
  setup: step-log $run setup
  extract:
    run: |
      step-log $run extract
      echo '[{"table": "users"}, {"table": "orders"}]' > $MW_RESULT
      echo $region > region.csv; touch unused.log
    outputs: ["*.csv"]
  convert:
    each-from: {step: extract, format: json}
    env: {TABLE: $(mw.item.table)}
    run: step-log $run convert; echo $TABLE > $MW_RESULT
  approve: {after: convert, hold: true, run: [step-log, $(mw.params.run), approve]}
  load:
    after: [setup, extract, convert, approve]
    if: version("1.10") > version("1.9") && params.region == "eu"
    in: 1ms
    inherit-files: true
    optional-secret: {TOKEN: missing}
    run: |
      step-log $run load
      echo * $(cat region.csv $MW_STEPS/convert/*) ${TOKEN-no-token} > $MW_RESULT
  teardown: {finally: true, undoes: setup, run: step-log $run teardown}
`,
	"import.yaml": `version: 2
schedule: {cron: 0 2 29 2 *, zone: Europe/Berlin, overlap: queue, missed: all}
tasks:
  import: step-log import $MW_SCHEDULED_TIME
`,
	"report.yaml": `version: 2
schedule: {cron: 0 6 29 2 *, zone: Europe/Berlin}
after: schedule=import
tasks:
  report: step-log report $MW_SCHEDULED_TIME
`,
}

func writePipelineFiles(t *testing.T) (run, upstream, downstream string) {
	dir := t.TempDir()
	for name, text := range pipelineFiles {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	return filepath.Join(dir, "run.yaml"), filepath.Join(dir, "import.yaml"), filepath.Join(dir, "report.yaml")
}

func TestLongPipelinesResume(t *testing.T) {
	forEachRecording(t, withRecording("pipelines", releases[5:]), testPipelines)
}

// testPipelines resumes a queue with workflows of version 2. One run waits at a gate, one has failed, and one waits
// for a time of another schedule. Both schedules have a successful run in the history.
func testPipelines(t *testing.T, r recorded) {
	if recording() {
		recordPipelines(t, r)
	}
	dir, addr := t.TempDir(), holdAddress(t)
	stepLog := filepath.Join(dir, "steps")
	r.unpack(t, "pipelines-blobs", filepath.Join(dir, "blobs"))
	c := r.resume(t, "pipelines", clustertest.Config{Dir: dir, Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, "MW_MASTER_API_LISTEN=" + addr},
		"other":  {workerPath(t, r.binary(t), `echo "$@" >> `+stepLog)},
	})})
	relocateStore(t, c, filepath.Join(dir, "blobs"))
	must(c.StartMaster("master"))(t)
	startWorker(t, c, "other", 4)
	awaitAPI(t, addr)
	mw(t, c, "store", "gc")
	alice := asUser(t, c, addr, r.lines(t, "pipelines-tokens.txt")[0])

	_, upstream, downstream := writePipelineFiles(t)
	if got := alice("cron", "apply", "--dry-run", upstream, downstream); strings.Count(got, "unchanged") != 2 {
		t.Errorf("the stored schedules differ from their files:\n%s", got)
	}
	alice("cron", "backfill", "import", "--from", "2020-01-01", "--to", "2024-12-31")
	alice("release", "key=gated/approve")
	for _, run := range []string{"key=gated", strings.TrimSpace(alice("resume", "key=failed"))} {
		alice("wait", "--timeout", "50s", run)
		const want = "region.csv eu users orders no-token\n"
		if got := alice("results", run+"/load"); got != want {
			t.Errorf("result of %s: got %q, want %q", run, got, want)
		}
	}
	alice("wait", "--timeout", "50s", "--name", "report")

	steps := strings.Split(strings.TrimSpace(string(must(os.ReadFile(stepLog))(t))), "\n")
	const imported, reported = "import 2024-02-29T02:00:00+01:00", "report 2024-02-29T06:00:00+01:00"
	want := []string{"failed load", "failed setup", "failed teardown", "gated approve", "gated load", "gated teardown", imported, reported}
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(steps))); diff != "" {
		t.Errorf("steps that ran after the upgrade (-want +got):\n%s", diff)
	}
	if slices.Index(steps, reported) < slices.Index(steps, imported) {
		t.Errorf("the report has not waited for the import: %q", steps)
	}
}

func recordPipelines(t *testing.T, r recorded) {
	dir, addr := t.TempDir(), holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: withEnv(map[string][]string{
		"archiver": {"MW_MASTER_API_LISTEN=" + addr, "MW_MASTER_RETENTION=1ms"},
		"master":   {"MW_MASTER_API_LISTEN=" + addr},
		"worker":   {workerPath(t, r.binary(t), `test "$2" != load`)},
	})})
	archiver := must(c.StartMaster("archiver"))(t)
	worker := startWorker(t, c, "worker", 4)
	awaitAPI(t, addr)
	mw(t, c, "store", "set", filepath.Join(dir, "blobs"))
	token := mw(t, c, "token", "create", "alice")
	r.write(t, "pipelines-tokens.txt", token)
	alice := asUser(t, c, addr, token)
	run, upstream, downstream := writePipelineFiles(t)

	alice("cron", "apply", upstream, downstream)
	for _, name := range []string{"import", "report"} {
		alice("cron", "pause", name) // so that no later leap day starts a run
		alice("cron", "backfill", name, "--from", "2020-01-01", "--to", "2020-12-31")
		alice("wait", "--timeout", "50s", "--name", name)
	}
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "[]\n" })
	stop(t, archiver)
	master := must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)

	alice("submit", "--detach", "--file", run, "--key", "failed", "--param", "run=failed")
	alice("release", "key=failed/approve")
	awaitStatus(t, alice, "failed", `(?m)^state +failed`)
	alice("cron", "backfill", "report", "--from", "2024-01-01", "--to", "2024-12-31")
	alice("submit", "--detach", "--file", run, "--key", "gated", "--param", "run=gated")
	alice("wait", "key=gated/setup", "key=gated/convert")

	stop(t, worker)
	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "pipelines")
	r.packBlobs(t, filepath.Join(dir, "blobs"), "pipelines-blobs")
}
