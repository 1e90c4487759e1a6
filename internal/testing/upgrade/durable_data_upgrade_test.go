package upgrade_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/upgrade"
	"github.com/mwqueue/mw/zkserver/client"
)

// The recording has three tasks for each language, named like "go-receive". They run the same durable
// function, and have stopped at a receive, at a sleep with an unread message, and at a failed step.
// python/tests/test_released_data.py finishes the Python tasks.
var stops = []string{"receive", "sleep", "failure"}

// shellFunction was written for 1.2.0. Its variables are NAME, MAILBOX and COOL_OFF. See workerPath
// for the program step-log.
const shellFunction = `set -e
step() { mw step $1 -- sh -c "step-log $NAME $1; $2"; }
receipt=$(step charge 'echo receipt')
scan=$(step scan 'printf %5000s x')
a=$(step item 'echo a')
b=$(step item 'echo b')
reserved=$(step reserve 'exit 3') || reserved=declined
packed=$(mw submit "step-log $NAME pack; echo packed")
mw send $MAILBOX seen $NAME
veto=$(mw receive --timeout 0 veto) || veto=no-veto
approver=$(mw receive approval)
mw sleep cool-off ${COOL_OFF}s
note=$(mw receive note)
shipped=$(step ship 'test $? = 0 || exit 4; echo shipped')
echo $receipt ${#scan} $a $b $reserved $packed sent $veto $approver slept $note $shipped | tr -d '"' > $MW_RESULT`

const functionResult = "receipt 5000 a b declined packed sent no-veto alice slept fragile shipped"

// rerunScript was written for 1.6.0. During a recording, both of its first steps fail, and it continues to its sleep.
const rerunScript = `set -e
kept=$(mw step kept -- sh -c 'step-log rerun kept && echo repaired') || kept=failed
rerun=$(mw step --rerun-failed rerun -- sh -c 'step-log rerun rerun && echo repaired') || rerun=failed
charged=$(mw step charge -- sh -c 'step-log rerun charge; echo charged')
mw sleep cool-off 876000h
echo $kept $rerun $charged > $MW_RESULT`

func TestLongDurableDataResumes(t *testing.T) {
	forEachRecording(t, withRecording("durable", releases[3:]), func(t *testing.T, r recorded) {
		if recording() {
			recordDurableData(t, r, r.program(t, "durable"))
		}
		testDurableData(t, r, false)
	})
}

// A function that wakes without the declaration fails, and a resume continues it after the deployment.
func TestLongLateDeclarationResumes(t *testing.T) {
	if recording() {
		t.Skip("another test writes the recording")
	}
	commits := withRecording("durable", releases[3:])
	forEachRecording(t, []string{commits[0], commits[len(commits)-1]}, func(t *testing.T, r recorded) {
		testDurableData(t, r, true)
	})
}

// testDurableData resumes a queue with the journals of undeclared functions, order keys and usage records.
// If isDeclaredLate is true, the sleeping Go function wakes before its declaration is deployed.
func testDurableData(t *testing.T, r recorded, isDeclaredLate bool) {
	program := r.program(t, "durable")
	dir, addr := t.TempDir(), holdAddress(t)
	stepLog := filepath.Join(dir, "steps")
	r.unpack(t, "durable-blobs", filepath.Join(dir, "blobs"))
	c := r.resume(t, "durable", clustertest.Config{Dir: dir, Via: withEnv(map[string][]string{
		"master": {"MW_MASTER_RETENTION=" + forever, "MW_MASTER_HISTORY=" + forever, "MW_MASTER_API_LISTEN=" + addr},
		"other":  {workerPath(t, r.binary(t), `echo "$@" >> `+stepLog)},
	})})
	relocateStore(t, c, filepath.Join(dir, "blobs"))
	today := redateUsage(t, c)
	must(c.StartMaster("master"))(t)
	startWorker(t, c, "other", 6)
	awaitAPI(t, addr)
	mw(t, c, "store", "gc")
	tokens := r.lines(t, "durable-tokens.txt")
	alice := asUser(t, c, addr, tokens[0])

	usage := alice("usage", "--month", today.Format("2006-01"), "-o", "jsonl")
	r.compareJSON(t, "durable-usage.jsonl", withoutFields(t, []string{"period"}, linesWith(usage, `"grant"`)))

	// Only the master can name the holder of an order key, after it has been elected and has read the tasks.
	var views, ordered string
	await(t, "the holders of the order keys", func() bool {
		ordered = alice("status", "-o", "jsonl", "key=blocked") + alice("status", "-o", "jsonl", "key=behind-sleeper")
		return strings.Contains(ordered, "is blocked by task") && strings.Contains(ordered, "which has the order key")
	})
	for _, key := range []string{"shell-sleep", "go-sleep", "go-failure", "python-sleep"} {
		views += alice("status", "-o", "jsonl", "key="+key)
	}
	r.compareJSON(t, "durable-status.jsonl", withoutFields(t, []string{"runs", "error"}, views+ordered))

	workerEnv := slices.Clip(append(tokenEnv(addr, tokens[1]), "STEP_LOG="+stepLog))
	wake(t, addr, tokens[0], taskID(alice, "go-sleep"))
	if isDeclaredLate {
		stopUndeclared := startProgram(t, workerEnv, program)
		awaitStatus(t, alice, "go-sleep", `state +failed(?s:.*)needs the option mw\.Durable`)
		stopUndeclared()
		alice("resume", "key=go-sleep")
	}
	startProgram(t, append(workerEnv, "DECLARE=1"), program)
	wake(t, addr, tokens[0], taskID(alice, "shell-sleep"))

	var names []string
	for _, language := range []string{"shell", "go"} {
		alice("send", "key="+language+"-receive", "veto", `"too late"`)
		approve(alice, language+"-receive")
		alice("resume", "key="+language+"-failure")
		for _, stop := range stops {
			names = append(names, language+"-"+stop)
		}
	}
	alice("resume", "key=blocker")
	wantSteps := []string{"blocker run", "blocked run", "behind-sleeper run"}
	for _, name := range names {
		alice("wait", "--timeout", "50s", "key="+name)
		if got := strings.Trim(alice("results", "key="+name), "\"\n"); got != functionResult {
			t.Errorf("result of %s: got %q, want %q", name, got, functionResult)
		}
		wantSteps = append(wantSteps, name+" ship")
	}
	alice("wait", "--timeout", "50s", "key=blocked", "key=behind-sleeper")
	if slices.Contains(releases[7:], string(r)) {
		wake(t, addr, tokens[0], taskID(alice, "rerun"))
		alice("wait", "--timeout", "50s", "key=rerun")
		if got, want := alice("results", "key=rerun"), "failed repaired charged\n"; got != want {
			t.Errorf("result of the script with --rerun-failed: got %q, want %q", got, want)
		}
		wantSteps = append(wantSteps, "rerun rerun")
	}

	steps := strings.Split(strings.TrimSpace(string(must(os.ReadFile(stepLog))(t))), "\n")
	if diff := cmp.Diff(slices.Sorted(slices.Values(wantSteps)), slices.Sorted(slices.Values(steps))); diff != "" {
		t.Errorf("steps and children that ran after the upgrade (-want +got):\n%s", diff)
	}
	for first, second := range map[string]string{"blocker run": "blocked run", "shell-sleep ship": "behind-sleeper run"} {
		if slices.Index(steps, first) > slices.Index(steps, second) {
			t.Errorf("%q came before %q, against their order key", second, first)
		}
	}

	alice("release", "key=mailbox")
	alice("wait", "--timeout", "50s", "key=mailbox")
	senders := strings.Fields(strings.ReplaceAll(alice("logs", "key=mailbox"), `"`, ""))
	if diff := cmp.Diff(slices.Sorted(slices.Values(names)), slices.Sorted(slices.Values(senders))); diff != "" {
		t.Errorf("senders of the mailbox's messages (-want +got):\n%s", diff)
	}
}

func recordDurableData(t *testing.T, r recorded, program string) {
	dir, addr := t.TempDir(), holdAddress(t)
	c := start(t, clustertest.Config{Binary: r.binary(t), Dir: dir, Via: withEnv(map[string][]string{
		"archiver": {"MW_MASTER_API_LISTEN=" + addr, "MW_MASTER_RETENTION=1ms"},
		"master":   {"MW_MASTER_API_LISTEN=" + addr},
		"worker":   {workerPath(t, r.binary(t), "exit 1")},
	})})
	archiver := must(c.StartMaster("archiver"))(t)
	worker := startWorker(t, c, "worker", 6)
	awaitAPI(t, addr)
	mw(t, c, "store", "set", filepath.Join(dir, "blobs"))
	token, workerToken := mw(t, c, "token", "create", "alice"), mw(t, c, "token", "create", "--role", "worker", "workers")
	r.write(t, "durable-tokens.txt", token+workerToken)
	alice := asUser(t, c, addr, token)
	alice("submit", "--env", "SLURM_JOB_ACCOUNT=grant", "sleep 1") // Its usage moves to /usage with the task's deletion.
	await(t, "the history", func() bool { return mw(t, c, "zk", "ls", "/tasks") == "[]\n" })
	stop(t, archiver)
	master := must(c.StartMaster("master"))(t)
	awaitAPI(t, addr)

	module := r.pythonModule(t, "released_functions")
	python := func(args ...string) string { return module.run(tokenEnv(addr, token), args...) }
	workerEnv, workerModule := tokenEnv(addr, workerToken), module
	if !slices.Contains(releases[:8], string(r)) { // Releases after 1.6.0 need the declaration.
		workerEnv, workerModule.name = append(workerEnv, "DECLARE=1"), "released_functions_declared"
	}
	stopGo, stopPython := startProgram(t, workerEnv, program), workerModule.startWorker(workerEnv, 6)

	detach := func(key string, args ...string) string {
		return strings.TrimSpace(alice(append([]string{"submit", "--detach", "--key", key}, args...)...))
	}
	pythonMailbox := python("calls")
	mailbox := detach("mailbox", "--hold", "while mw receive --timeout 0 seen; do echo; done")
	for _, stop := range stops {
		coolOff := "0"
		if stop == "sleep" {
			coolOff = fmt.Sprint(100 * 365 * 24 * 3600)
		}
		detach("shell-"+stop, "--order-key", "shell-"+stop,
			"--env", "NAME=shell-"+stop, "--env", "MAILBOX="+mailbox, "--env", "COOL_OFF="+coolOff, shellFunction)
		detach("go-"+stop, "--handler", "go-fulfil", fmt.Sprintf(`{"name":"go-%s","mailbox":%q,"cool_off":%s}`, stop, mailbox, coolOff))
		python("fulfil", "python-"+stop, pythonMailbox, coolOff)
	}
	for _, language := range []string{"shell", "go", "python"} {
		for _, stop := range stops {
			awaitStatus(t, alice, language+"-"+stop, "suspended.*approval")
		}
		approve(alice, language+"-sleep")
		approve(alice, language+"-failure")
		awaitStatus(t, alice, language+"-sleep", "suspended.*cool-off")
		if _, err := tryWithEnv(t, c, tokenEnv(addr, token), "wait", "key="+language+"-failure"); err == nil {
			t.Fatalf("%s-failure has succeeded", language)
		}
	}
	detach("rerun", rerunScript)
	awaitStatus(t, alice, "rerun", "suspended.*cool-off")
	detach("behind-sleeper", "--order-key", "shell-sleep", "step-log behind-sleeper run")
	detach("blocker", "--order-key", "account", "step-log blocker run")
	detach("blocked", "--order-key", "account", "step-log blocked run")
	await(t, "the blocker", func() bool {
		return strings.Contains(alice("status", "-o", "jsonl", "key=blocker"), `"state":"failed"`)
	})

	stopGo()
	stopPython()
	stop(t, worker)
	stop(t, master)
	stop(t, c.Server())
	r.packServer(t, filepath.Join(dir, "server"), "durable")
	r.packBlobs(t, filepath.Join(dir, "blobs"), "durable-blobs")
}

// A pythonModule is a file of python/tests that runs with a release's Python package.
type pythonModule struct {
	t         *testing.T
	dir, name string
}

// pythonModule copies the modules next to the release's package, so that no traceback records the repository's path.
func (r recorded) pythonModule(t *testing.T, name string) pythonModule {
	dir := t.TempDir()
	check(t, upgrade.Extract(string(r)+":python/src", dir))
	for _, file := range must(filepath.Glob("../../../python/tests/released_*.py"))(t) {
		install(t, file, filepath.Join(dir, filepath.Base(file)))
	}
	return pythonModule{t, dir, name}
}

// run runs the module as a script, and returns its output.
func (m pythonModule) run(env []string, args ...string) string {
	cmd := exec.Command("python3", append([]string{filepath.Join(m.dir, m.name+".py")}, args...)...)
	cmd.Env, cmd.Stderr = env, m.t.Output()
	return strings.TrimSpace(string(must(cmd.Output())(m.t)))
}

func (m pythonModule) startWorker(env []string, concurrency int) (stop func()) {
	return startProgram(m.t, append(env, "PYTHONPATH="+m.dir), "python3", "-m", "mwqueue", "worker", m.name, fmt.Sprint("--concurrency=", concurrency))
}

// startProgram starts a process with additional variables. The returned function sends SIGTERM and waits
// for the exit. It also runs when the test ends.
func startProgram(t *testing.T, env []string, argv ...string) (stop func()) {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env, cmd.Stderr, cmd.WaitDelay = append(os.Environ(), env...), t.Output(), time.Second
	check(t, cmd.Start())
	stop = func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // The process may have exited.
		kill := time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		_ = cmd.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// workerPath returns a PATH variable with the binary and with the script step-log. That script logs its
// arguments after the upgrade, and fails during a recording.
func workerPath(t *testing.T, binary, stepLog string) string {
	dir := t.TempDir()
	source := filepath.Join(dir, "source")
	check(t, os.WriteFile(source, []byte("#!/bin/sh\n"+stepLog+"\n"), 0o600))
	install(t, source, filepath.Join(dir, "step-log"))
	return "PATH=" + dir + ":" + filepath.Dir(binary) + ":" + os.Getenv("PATH")
}

func taskID(user func(...string) string, key string) string {
	return strings.TrimSpace(user("status", "-o", "id", "key="+key))
}

// awaitStatus waits until the status of the task with a key matches a regular expression.
func awaitStatus(t *testing.T, user func(...string) string, key, pattern string, flags ...string) {
	t.Helper()
	await(t, fmt.Sprintf("%q in the status of %s", pattern, key), func() bool {
		return regexp.MustCompile(pattern).MatchString(user(slices.Concat([]string{"status"}, flags, []string{"key=" + key})...))
	})
}

// approve sends both messages that the durable function waits for.
func approve(user func(...string) string, key string) {
	user("send", "key="+key, "note", `"fragile"`)
	user("send", "key="+key, "approval", `"alice"`)
}

// wake ends a task's sleep.
func wake(t *testing.T, addr, token, id string) {
	request := must(http.NewRequestWithContext(t.Context(), "POST", "http://"+addr+"/v1/tasks/"+id+"/wake", nil))(t)
	request.Header.Set("Authorization", "Bearer "+token)
	response := must(http.DefaultClient.Do(request))(t)
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		t.Fatalf("wake %s: %s", id, response.Status)
	}
}

// redateUsage moves the recorded usage to today, because "mw usage" reports only the last year.
func redateUsage(t *testing.T, c *clustertest.Cluster) time.Time {
	zk := must(client.Dial(t.Context(), client.Config{Servers: []string{c.Servers()}}))(t)
	defer zk.Close()
	data, _, err := zk.Get(t.Context(), "/usage", false)
	check(t, err)
	today := time.Now().UTC()
	data = regexp.MustCompile(`\d{4}-\d\d-\d\d`).ReplaceAllLiteral(data, []byte(today.Format(time.DateOnly)))
	must(zk.Set(t.Context(), "/usage", data, -1))(t)
	return today
}

// linesWith returns the lines that contain a substring.
func linesWith(text, part string) string {
	var found strings.Builder
	for line := range strings.Lines(text) {
		if strings.Contains(line, part) {
			found.WriteString(line)
		}
	}
	return found.String()
}
