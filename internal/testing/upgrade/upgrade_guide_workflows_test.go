package upgrade_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/clustertest"
)

func TestInteropUpgradeGuideMissingField(t *testing.T) {
	guideRow(t, "a JSON field that may be missing")
	old, upgraded := startWorkflowSites(t)
	deployIf := func(condition string) string {
		return `
  check:
    script: echo '{"status":"failed"}' > $MW_RESULT
  deploy:
    after: check
    if: fromJSON(steps.check.result)` + condition + `
    run: echo deployed >> $WORK/did`
	}
	misspelled := deployIf(`.state != "failed"`)
	old.expect(misspelled, succeeds, "deployed")
	upgraded.expect(misspelled, fails)
	upgraded.expect(deployIf(`.force == true`), succeeds)
	upgraded.expect(deployIf(`?.error != "fatal"`), succeeds, "deployed")
}

func TestInteropUpgradeGuideOrderOfText(t *testing.T) {
	guideRow(t, "A condition orders")
	old, upgraded := startWorkflowSites(t)
	migrateIf := func(condition string) string {
		return `
  installed: printf 1.9 > $MW_RESULT
  migrate:
    after: installed
    if: ` + condition + `
    run: echo migrated >> $WORK/did`
	}
	whole := migrateIf(`steps.installed.result < "1.10.0"`)
	old.expect(whole, succeeds)
	upgraded.expect(whole, fails)
	upgraded.expect(migrateIf(`int(split(steps.installed.result, ".")[1]) < 10`), succeeds, "migrated")
	loadIf := func(condition string) string {
		return `
  count: 'true'
  load: {after: count, if: '` + condition + `', run: echo loaded >> $WORK/did}`
	}
	positive, small := loadIf(`steps.count.result > "0"`), loadIf(`steps.count.result < "1000"`)
	old.expect(positive, succeeds)
	upgraded.expect(positive, succeeds)
	old.expect(small, succeeds, "loaded")
	upgraded.expect(small, fails)
	upgraded.expect(loadIf(`steps.count.result == "" || steps.count.result < "1000"`), succeeds, "loaded")
}

func TestInteropUpgradeGuideObjectsByPosition(t *testing.T) {
	guideRow(t, "by position")
	old, upgraded := startWorkflowSites(t)
	copyEach := func(script string) string {
		return `
  list:
    script: echo '[{"from":"a","to":"b"},{"to":"d","from":"c"}]' > $MW_RESULT
  copy:
    each-from: list
    script: ` + script
	}
	byPosition := copyEach(`echo "$1->$2" >> $WORK/did`)
	old.expect(byPosition, succeeds, "a->b", "d->c")
	upgraded.expect(byPosition, fails)
	upgraded.expect(copyEach(`echo "$MW_FIELD_from->$MW_FIELD_to" >> $WORK/did`), succeeds, "a->b", "c->d")
	upgraded.expect(`
  list:
    script: echo '[{"table":"a","full":true},{"table":"b","since":"2026"}]' > $MW_RESULT
  load:
    each-from: list
    script: echo "$1" >> $WORK/did`, succeeds, "a", "b")
}

func TestInteropUpgradeGuideTeardownOfASetup(t *testing.T) {
	guideRow(t, "lists a step under `after`")
	old, upgraded := startWorkflowSites(t)
	const withTeardown = `
  lock: touch $WORK/locked
  load: {after: lock, run: 'test -e $WORK/fixed && if test -e $WORK/locked; then echo locked; else echo unlocked; fi >> $WORK/did'}
  unlock: {finally: true, after: lock, run: rm -f $WORK/locked}`
	old.expectAfterResume(withTeardown, "unlocked")
	upgraded.expectAfterResume(withTeardown, "locked")
	upgraded.expectAfterResume(`
  fetch: echo fetched >> $WORK/did
  load: {after: fetch, run: test -e $WORK/fixed}
  report: {finally: true, after-any: fetch, if: steps.fetch.state == "done", run: echo reported >> $WORK/did}`,
		"fetched", "reported", "reported")
}

func TestInteropUpgradeGuideDataOfACleanup(t *testing.T) {
	guideRow(t, "a step that it does not name")
	old, upgraded := startWorkflowSites(t)
	cleanUpWith := func(fields string) string {
		return `
  setup: {run: echo cluster > state}
  users: {after: setup, run: echo users > run.log}
  orders: {after: setup, run: echo orders > run.log}
  teardown: {finally: true, after: setup, inherit-files: true, ` + fields + `}`
	}
	unnamed := cleanUpWith(`run: cat state >> $WORK/did`)
	old.expect(unnamed, fails)
	upgraded.expect(unnamed, succeeds, "cluster")
	upgraded.expect(cleanUpWith(`after-any: users, run: cat state run.log >> $WORK/did`), succeeds, "cluster", "users")
}

func TestInteropUpgradeGuideArgumentOfAnArrayScript(t *testing.T) {
	guideRow(t, "with `array` reads `$1`")
	old, upgraded := startWorkflowSites(t)
	process := func(argument string) string {
		return `
  process:
    array: 1-2
    script: echo "part` + argument + `" >> $WORK/did`
	}
	old.expect(process("$1"), succeeds, "part", "part")
	upgraded.expect(process("$1"), succeeds, "part1", "part2")
	upgraded.expect(process("${1:-}"), succeeds, "part", "part")
}

func TestInteropUpgradeGuideSecretOfACleanup(t *testing.T) {
	guideRow(t, "reads a secret of the workflow")
	old, upgraded := startWorkflowSites(t)
	cleanUpWith := func(fields string) string {
		return `
  load: 'true'
  clean: {finally: true, ` + fields + `run: echo cleaned >> $WORK/did}
secret: {PASSWORD: missing}`
	}
	old.expect(cleanUpWith(""), fails)
	upgraded.expect(cleanUpWith(""), fails, "cleaned")
	upgraded.expect(cleanUpWith("secret: {PASSWORD: missing}, "), fails)
}

// These are the outcomes of a workflow.
const (
	succeeds = true
	fails    = false
)

// A workflowSite is a cluster of one version. The steps of its workflows report their effects in $WORK/did.
type workflowSite struct {
	t       *testing.T
	version string
	cluster *clustertest.Cluster
}

// startWorkflowSites starts a cluster of 1.2.0, and one of the working tree.
func startWorkflowSites(t *testing.T) (old, upgraded workflowSite) {
	requireInterop(t)
	t.Parallel()
	startSite := func(version, binary string) workflowSite {
		c := start(t, clustertest.Config{Binary: binary})
		must(c.StartMaster("master"))(t)
		startWorker(t, c, "worker", 1)
		mw(t, c, "store", "set", t.TempDir())
		return workflowSite{t, version, c}
	}
	return startSite("1.2.0", binaryOf(t, releases[3])), startSite("the working tree", current)
}

// submit submits a workflow whose steps share the new directory $WORK.
func (s workflowSite) submit(steps string) (id, dir string) {
	s.t.Helper()
	dir = s.t.TempDir()
	file := filepath.Join(dir, "flow.yaml")
	text := "defaults: {env: {WORK: " + dir + "}}\ntasks:" + steps + "\n"
	check(s.t, os.WriteFile(file, []byte(text), 0o644))
	check(s.t, os.WriteFile(filepath.Join(dir, "did"), nil, 0o644))
	return strings.TrimSpace(mw(s.t, s.cluster, "submit", "--file", file, "--id-only")), dir
}

// expect runs a workflow, and checks its outcome and its sorted effects.
func (s workflowSite) expect(steps string, outcome bool, effects ...string) {
	s.t.Helper()
	id, dir := s.submit(steps)
	s.checkRun(id, dir, outcome, effects)
}

// expectAfterResume runs a workflow that fails until $WORK/fixed exists, and then resumes it.
func (s workflowSite) expectAfterResume(steps string, effects ...string) {
	s.t.Helper()
	id, dir := s.submit(steps)
	if _, err := try(s.t, s.cluster, "wait", id); exitCode(err) != 1 {
		s.t.Fatalf("%s: the first run returned %v, want exit code 1", s.version, err)
	}
	check(s.t, os.WriteFile(filepath.Join(dir, "fixed"), nil, 0o644))
	s.checkRun(strings.TrimSpace(mw(s.t, s.cluster, "resume", id)), dir, succeeds, effects)
}

func (s workflowSite) checkRun(id, dir string, outcome bool, effects []string) {
	s.t.Helper()
	_, err := try(s.t, s.cluster, "wait", id)
	if code := exitCode(err); outcome == succeeds && code != 0 || outcome == fails && code <= 0 {
		s.t.Errorf("%s: mw wait returned %v, want success=%t", s.version, err, outcome)
	}
	got := strings.Fields(string(must(os.ReadFile(filepath.Join(dir, "did")))(s.t)))
	if slices.Sort(got); !slices.Equal(got, effects) {
		s.t.Errorf("%s: the effects are %q, want %q\n%s", s.version, got, effects, mw(s.t, s.cluster, "status", id))
	}
}
