package abilities

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

// expected holds the observation of each row's scenarios, as JSON. It is the same in every library.
var expected = map[string]string{
	"Typed tasks and results":             `42`,
	"Batches":                             `[2,4,6]`,
	"Job arrays":                          `[2,4,6]`,
	"Workflows":                           `12`,
	"Results of dependencies":             `{"double":42,"failed":null}`,
	"Shell commands":                      `"42\n"`,
	"Recurring tasks":                     `"approved by the schedule"`,
	"Transactional enqueue":               `{"committed":42,"rolledBackExists":false}`,
	"Idempotency keys":                    `{"otherArgumentsRejected":true,"sameTask":true}`,
	"Find a task by its key":              `{"other":"cancelled","published":"pending","result":"approved by ada","sameID":true}`,
	"List tasks":                          `[2,4]`,
	"List tasks by label and time":        `{"earlier":0,"recent":1}`,
	"Edit a waiting task":                 `42`,
	"Progress and cancellation":           `[0.5,"halfway","cancelled"]`,
	"Cancel unless running":               `[false,true]`,
	"Cancel a task with its descendants":  `{"child":"cancelled","children":1,"parent":"cancelled"}`,
	"Read a task's logs":                  `"doubling 21\n"`,
	"Set limits":                          `{"result":42,"statusForUser":403}`,
	"Retries":                             `{"attempts":3,"state":"failed"}`,
	"Continue a failed task":              `["reused the step","reused the step"]`,
	"Start a task over":                   `"failed"`,
	"Automatic child reuse":               `{"afterFailure":false}`,
	"Durable functions":                   `{"sleptSinceStep":true}`,
	"Batches in durable functions":        `[2,4,6]`,
	"Named child calls":                   `2`,
	"Step timeouts":                       `{"cause":"TimeoutError","stepRuns":1}`,
	"Messages":                            `"approved by ada"`,
	"Published state":                     `["pending","approved"]`,
	"Streams":                             `["1: question","1 answer/1: token","gap","1: snoozing","2: end","after the gap","1: snoozing","2: end"]`,
	"Handler name in a job":               `"own_name"`,
	"Submit hooks":                        `"submitting read_note"`,
	"Middleware":                          `"acme"`,
	"OpenTelemetry":                       `{"sameTrace":true,"sameUniqueTask":true}`,
	"Sentry":                              `{"sameTrace":true,"sameUniqueTask":true}`,
	"Workers that survive a proxy outage": `42`,
	"Unit tests without a server":         `42`,
}

// A scenario uses one ability, and returns its observation as compact JSON with sorted keys.
type scenario func(t *testing.T) string

// A library is the implementation of one column.
type library struct {
	start   func(*testing.T, *cluster) map[string]scenario // starts a worker, and returns the scenarios by ability
	sources string                                         // a glob of the scenarios and their tasks

	gatedWorker func(*testing.T) []string // returns the command of a worker for a [scriptedMaster]
}

var libraries = map[string]library{
	"Go":         {startGo, "go_*_test.go", gatedGoWorker},
	"Python":     {startPython, "python/*.py", gatedPythonWorker},
	"TypeScript": {startTypeScript, "../../../typescript/test/programs/abilities/*.ts", gatedTypeScriptWorker},
}

func TestAbilities(t *testing.T) {
	manual := readTable(t)
	checkPaired(t, "row", manual.abilities, "expected observation", keys(expected))
	checkPaired(t, "column", keys(manual.columns), "library", keys(libraries))

	for name, library := range libraries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenarios := library.start(t, startCluster(t))
			checkPaired(t, "filled cell", keys(manual.columns[name]), "scenario", keys(scenarios))
			checkNames(t, manual.columns[name], library.sources)
			for _, ability := range keys(scenarios) {
				t.Run(ability, func(t *testing.T) {
					if got := scenarios[ability](t); got != expected[ability] {
						t.Errorf("observed %s, want %s", got, expected[ability])
					}
				})
			}
		})
	}
}

func startPython(t *testing.T, c *cluster) map[string]scenario {
	start(t, c.workerEnv(), python(t), "-m", "mwqueue", "worker", "worker", "--concurrency=2")
	return scenariosOf(t, c, nil, python(t), "python/scenarios.py")
}

func startTypeScript(t *testing.T, c *cluster) map[string]scenario {
	start(t, c.workerEnv(), "node", compiledTypeScript+"/worker.js")
	database := []string{"PGHOST=" + testenv.Postgres(t), "PGUSER=mw", "PGDATABASE=postgres"}
	return scenariosOf(t, c, database, "node", compiledTypeScript+"/scenarios.js")
}

// scenariosOf returns a program's scenarios. Each runs in its own process, because hooks are process-wide.
func scenariosOf(t *testing.T, c *cluster, extraEnv []string, interpreter, program string) map[string]scenario {
	env := append(slices.Concat(c.userEnv(), extraEnv), "ADMIN_TOKEN="+c.adminToken, "OUTAGE_URL="+c.proxy.outageURL)
	scenarios := make(map[string]scenario)
	for ability := range strings.SplitSeq(run(t, env, interpreter, program), "\n") {
		scenarios[ability] = func(t *testing.T) string {
			return run(t, env, interpreter, program, ability)
		}
	}
	return scenarios
}

// checkPaired reports each name that is in only one of two lists.
func checkPaired(t *testing.T, leftKind string, left []string, rightKind string, right []string) {
	t.Helper()
	for _, name := range left {
		if !slices.Contains(right, name) {
			t.Errorf("the %s %q has no %s", leftKind, name, rightKind)
		}
	}
	for _, name := range right {
		if !slices.Contains(left, name) {
			t.Errorf("the %s %q has no %s", rightKind, name, leftKind)
		}
	}
}

func keys[V any](m map[string]V) []string {
	return slices.Sorted(maps.Keys(m))
}
