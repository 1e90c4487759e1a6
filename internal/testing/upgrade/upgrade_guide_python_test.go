package upgrade_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/internal/testing/upgrade"
)

// exporterTasks defines two tasks with one factory. The verb stands for the decorator's arguments.
const exporterTasks = `
import mwqueue as mw

def exporter(suffix):
    @mw.task%s
    def export(name):
        return name + suffix
    return export

to_csv = exporter(".csv")
to_pdf = exporter(".pdf")
`

func TestInteropUpgradeGuideHandlerNames(t *testing.T) {
	guideRow(t, "the same handler name")
	requireInterop(t)
	t.Parallel()
	const program = `import jobs; print(jobs.to_csv.submit("report").result(60))`
	sameName, ownNames := fmt.Sprintf(exporterTasks, ""), fmt.Sprintf(exporterTasks, `(handler="export" + suffix)`)

	t.Run("1.2.0 runs the second function", func(t *testing.T) {
		app := releasedPythonApp(t, map[string]string{"jobs.py": sameName})
		app.startWorker()
		app.expect(program, "report.pdf")
	})
	t.Run("the second definition is refused", func(t *testing.T) {
		out, err := currentPythonApp(t, map[string]string{"jobs.py": sameName}).run(program)
		if err == nil || !strings.Contains(err.Error(), "ValueError") || !strings.Contains(err.Error(), "handler=") {
			t.Errorf("output %q and error %v, want a ValueError that suggests handler=", out, err)
		}
	})
	t.Run("separate names run the first function", func(t *testing.T) {
		app := currentPythonApp(t, map[string]string{"jobs.py": ownNames})
		app.startWorker()
		app.expect(program, "report.csv")
	})
}

// twoDatabaseProject is a Django project whose task appends to the file "events".
var twoDatabaseProject = map[string]string{
	"settings.py": `
INSTALLED_APPS = ["mwqueue.outbox"]
SQLITE = {"ENGINE": "django.db.backends.sqlite3", "OPTIONS": {"transaction_mode": "IMMEDIATE"}}
DATABASES = {"default": {**SQLITE, "NAME": "default.db"}, "orders": {**SQLITE, "NAME": "orders.db"}}
`,
	"jobs.py": `
import mwqueue as mw

@mw.task
def record(event):
    with open("events", "a") as events:
        print(event, file=events)
`,
}

// commitAndRollBack enqueues a task in each of two transactions of the database "orders", and prints the events. The
// verb stands for further arguments of enqueue.
const commitAndRollBack = `
import contextlib, os, django
from django.core.management import call_command
from django.db import transaction
from mwqueue import outbox
from jobs import record

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()
call_command("migrate", verbosity=0)

def mark(event):  # The worker runs one task at a time, so all earlier tasks precede the mark.
    record.submit(event).result(60)

with transaction.atomic(using="orders"):
    outbox.enqueue(record.prepare("task1")%[1]s)
    outbox.flush()
    mark("commit")
outbox.flush()

with contextlib.suppress(RuntimeError), transaction.atomic(using="orders"):
    outbox.enqueue(record.prepare("task2")%[1]s)
    raise RuntimeError
mark("rollback")
outbox.flush()

mark("end")
print(*open("events").read().split())
`

func TestInteropUpgradeGuideOutbox(t *testing.T) {
	guideRow(t, "Django enqueues into the outbox")
	requireInterop(t)
	t.Parallel()
	for _, tt := range []struct {
		name            string
		newApp          func(*testing.T, map[string]string) pythonApp
		arguments, want string
	}{
		{"1.2.0 ignores the transaction", releasedPythonApp, "", "task1 commit rollback task2 end"},
		{"the task follows the transaction", currentPythonApp, "", "commit task1 rollback end"},
		{"an independent task survives the rollback", currentPythonApp, `, using="default"`, "task1 commit rollback task2 end"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			app := tt.newApp(t, twoDatabaseProject)
			app.startWorker()
			app.expect(fmt.Sprintf(commitAndRollBack, tt.arguments), tt.want)
		})
	}
}

// testedProject is a Django project whose task returns the name of the database that it has queried.
var testedProject = map[string]string{
	"settings.py": `DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "real.db", "TEST": {"NAME": "test.db"}}}`,
	"jobs.py": `
import mwqueue as mw
from django.db import connection

@mw.task
def database():
    return connection.cursor().execute("PRAGMA database_list").fetchone()[2].rpartition("/")[2]
`,
}

// testWithWorker runs a Django test that starts a worker, and prints its task's outcome. The verb stands for the base class.
const testWithWorker = `
import os, django, django.test, mwqueue as mw, mwqueue.testing
from django.core.management import call_command
from jobs import database

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
django.setup()

class Test(django.test.%s):
    def test_task(self):
        with mwqueue.testing.Worker(["--django", "jobs"], {}):
            task = database.submit()
            print("failed" if task.exception(60) else task.result())

call_command("test", "__main__", verbosity=0)
`

func TestInteropUpgradeGuideDatabaseOfATest(t *testing.T) {
	guideRow(t, "A Django test starts a worker")
	requireInterop(t)
	t.Parallel()
	for _, tt := range []struct {
		name       string
		newApp     func(*testing.T, map[string]string) pythonApp
		base, want string
	}{
		{"1.2.0 uses the real database", releasedPythonApp, "TestCase", "real.db"},
		{"a transaction cannot be shared", currentPythonApp, "TestCase", "failed"},
		{"a test without a transaction shares its database", currentPythonApp, "TransactionTestCase", "test.db"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			out := must(tt.newApp(t, testedProject).run(fmt.Sprintf(testWithWorker, tt.base)))(t)
			if !slices.Contains(strings.Split(out, "\n"), tt.want) {
				t.Errorf("the test printed %q, want the line %q", out, tt.want)
			}
		})
	}
}

// A pythonApp is a directory of Python modules, together with a version of mwqueue and its own "mw dev".
type pythonApp struct {
	t      *testing.T
	env    []string
	python []string // starts the interpreter in the application's directory
}

func releasedPythonApp(t *testing.T, files map[string]string) pythonApp {
	source := t.TempDir()
	check(t, upgrade.Extract(releases[3]+":python/src", source))
	return newPythonApp(t, binaryOf(t, releases[3]), source, files)
}

func currentPythonApp(t *testing.T, files map[string]string) pythonApp {
	return newPythonApp(t, current, must(filepath.Abs("../../../python/src"))(t), files)
}

func newPythonApp(t *testing.T, binary, source string, files map[string]string) pythonApp {
	// Package outboxtest shares this environment, so the lists of packages must match.
	python := testenv.Conda(t, "outbox", "python", "postgresql", "python=3.14", "django=6.0", "psycopg", "pytest")
	dir, data := t.TempDir(), t.TempDir()
	for name, text := range files {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	c := startDevQueue(t, binary, data)
	return pythonApp{
		t:      t,
		env:    append(c.Environ(), "MW_DATA="+data, "XDG_CONFIG_HOME="+data, "PYTHONPATH="+source, "PYTHONDONTWRITEBYTECODE=1"),
		python: []string{"sh", "-c", `cd "$0" && exec "$@"`, dir, python},
	}
}

// startWorker starts a worker that runs one task of the module "jobs" at a time.
func (a pythonApp) startWorker() {
	startProgram(a.t, a.env, append(a.python, "-m", "mwqueue", "worker", "jobs", "-c", "1")...)
}

// run runs a program and returns its standard output. An error includes the standard error.
func (a pythonApp) run(program string) (string, error) {
	ctx, cancel := context.WithTimeout(a.t.Context(), 3*time.Minute)
	defer cancel()
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, a.python[0], append(a.python[1:], "-c", program)...)
	cmd.Env, cmd.Stderr = a.env, &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("python: %w\n%s", err, &stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (a pythonApp) expect(program, want string) {
	a.t.Helper()
	if got := must(a.run(program))(a.t); got != want {
		a.t.Errorf("the program printed %q, want %q", got, want)
	}
}

// startDevQueue starts "mw dev" on free ports, and waits until it has stored its login in the directory data.
func startDevQueue(t *testing.T, binary, data string, flags ...string) *clustertest.Cluster {
	t.Helper()
	c := start(t, clustertest.Config{Binary: binary, Servers: holdAddress(t)})
	argv := []string{binary, "dev", "--listen", c.Servers(), "--api-listen", "127.0.0.1:0", "--workers", "1",
		"--container-runtime", "none"}
	startProgram(t, append(c.Environ(), "MW_DATA="+data), append(argv, flags...)...)
	await(t, "the login of mw dev", func() bool {
		_, err := os.Stat(filepath.Join(data, "dev-login.json"))
		return err == nil
	})
	return c
}
