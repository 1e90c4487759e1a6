package submitcmd

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/container"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/policy/retries"
	"github.com/mwqueue/mw/master"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

// A repairCluster is a queue with a blob store, to which a test submits and resumes workflow files.
type repairCluster struct {
	t          *testing.T
	ctx        context.Context
	service    coordinator.Config
	queue      ops.Queue
	store      string
	webhook    string // a URL that accepts messages
	stopMaster func()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newRepairCluster(t *testing.T) *repairCluster {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	t.Cleanup(cancel)
	c := &repairCluster{t: t, ctx: ctx, store: filepath.Join(t.TempDir(), "store"), stopMaster: func() {}}
	server := must(zkserver.NewMemory(zkserver.Config{Listener: must(net.Listen("tcp", "127.0.0.1:0"))}))
	c.service = coordinator.Config{Servers: []string{server.Addr().String()}}
	c.start(server.Run)
	c.startMaster(time.Hour)
	runtime := container.Apptainer
	if checkContainers() != nil {
		runtime = container.None
	}
	w := must(worker.New(worker.Config{
		Coordinator: c.service, Dir: t.TempDir(), Slots: 4, Guard: guardCommand(), ContainerRuntime: runtime,
		Queues: []string{task.DefaultQueue, "night"}, Labels: map[string]string{"site": "lab"}, Offers: task.Amounts{"license": 2},
		GPUs: []string{"0"}, Handlers: map[string]worker.Handler{"call": callShell},
	}))
	c.start(func(ctx context.Context) error { return w.Run(ctx, nil) })
	c.queue = must(ops.Open(submit.Config{Coordinator: c.service}))
	t.Cleanup(func() { _ = c.queue.Close() })

	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(receiver.Close)
	c.webhook = receiver.URL
	must(c.queue.AllowWebhookHost(ctx, receiver.Listener.Addr().String(), false))
	for _, name := range []string{"given", "other"} {
		must(0, c.queue.SetSecret(ctx, name, "value-of-"+name, true))
	}
	c.await("the master has created the blob store", func() bool {
		info, err := c.queue.BlobStore(ctx)
		return err == nil && info.URL != ""
	})
	return c
}

// guardCommand uses the binary of "make build", because a container needs a static guard.
func guardCommand() []string { return []string{must(filepath.Abs("../../../../bin/mw")), "guard"} }

// checkContainers returns an error unless a worker can use the stand-in runtime in testdata/bin. That requires
// Linux.
func checkContainers() error {
	_, err := container.Find(container.Apptainer, guardCommand(), false, "")
	return err
}

// callShell is a handler that runs its argument as a command line, with the variables that a command would get.
func callShell(ctx context.Context, t worker.Task) ([]byte, error) {
	var args struct{ Line string }
	if err := json.Unmarshal(t.Payload, &args); err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", args.Line)
	cmd.Env = append(os.Environ(), "MW_STEPS="+t.Steps, "MW_RESULT="+t.ResultFile(), "GIVEN="+t.Secrets["GIVEN"])
	if t.Array {
		cmd.Env = append(cmd.Env, "MW_INDEX="+strconv.Itoa(t.Index))
	}
	return cmd.Output()
}

// start runs a component until the test ends, or until the returned function is called.
func (c *repairCluster) start(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); ctx.Err() == nil {
			c.t.Errorf("a component has stopped: %v", err)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	c.t.Cleanup(stop)
	return stop
}

func (c *repairCluster) startMaster(retention time.Duration) {
	c.stopMaster()
	c.stopMaster = c.start(must(master.New(master.Config{Coordinator: c.service, DefaultStore: c.store, Retention: retention})).Run)
}

func (c *repairCluster) await(what string, holds func() bool) {
	c.t.Helper()
	for tick := time.Tick(20 * time.Millisecond); !holds(); <-tick {
		if c.ctx.Err() != nil {
			c.t.Fatalf("gave up waiting until %s", what)
		}
	}
}

// archive waits until a task has moved to the history.
func (c *repairCluster) archive(id task.ID) {
	c.startMaster(time.Millisecond)
	session := must(coordinator.Connect(c.ctx, c.service))
	defer session.Close()
	c.await(string(id)+" is in the history", func() bool {
		_, _, err := session.Get(c.ctx, task.Path(id))
		return errors.Is(err, coordinator.ErrNoNode)
	})
	c.startMaster(time.Hour)
}

// parsing serializes the parsing of command lines, which writes to the global flags of urfave/cli.
var parsing sync.Mutex

func (c *repairCluster) withFile(document any, flags []string, action cli.ActionFunc) {
	c.t.Helper()
	text := string(must(json.Marshal(document)))
	parsing.Lock()
	defer parsing.Unlock()
	if err := runAction(SubmitCommand(), append([]string{"--file", writeWorkflow(c.t, text)}, flags...), action); err != nil {
		c.t.Fatalf("%v\n%s %s", err, strings.Join(flags, " "), text)
	}
}

// submit does what "mw submit --file" does.
func (c *repairCluster) submit(document any, flags ...string) task.ID {
	var spec task.Spec
	c.withFile(document, flags, func(command *cli.Context) error {
		w, err := readWorkflow(command)
		if err == nil {
			err = w.complete(command, c.queue)
			spec = w.spec
		}
		return err
	})
	return must(c.queue.SubmitWorkflow(c.ctx, spec)).ID
}

// correction reads a file as "mw resume --file" does.
func (c *repairCluster) correction(document any, run task.ID) (file *task.Spec) {
	spec := c.spec(run)
	c.withFile(document, nil, func(command *cli.Context) (err error) {
		file, err = ReadCorrection(command, c.queue, spec)
		return err
	})
	return file
}

func (c *repairCluster) spec(id task.ID) task.Spec {
	return must(c.queue.Describe(c.ctx, id, ops.Lookups{})).Spec
}

func (c *repairCluster) resume(id task.ID, how retries.PlanRequest) (result ops.Rerun, refusal error) {
	how.Reuse = true // The finally steps of these tests remove only what they list.
	must(0, c.queue.Repair(c.ctx, []task.ID{id}, how, func(r ops.Rerun, err error) { result, refusal = r, err }))
	return result, refusal
}

func (c *repairCluster) wait(id task.ID) submit.Result {
	c.t.Helper()
	r, err := c.queue.Wait(c.ctx, ops.Ref{ID: id})
	if err != nil {
		c.explainUnfinishedSteps(id)
		c.t.Fatalf("wait for %s: %v", id, err)
	}
	return r
}

// explainUnfinishedSteps logs what a workflow is waiting for. It also works after the test's deadline.
func (c *repairCluster) explainUnfinishedSteps(run task.ID) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 30*time.Second)
	defer cancel()
	steps, _ := c.queue.Steps(ctx, run) // Any other task has no steps to explain.
	for _, s := range steps {
		if s.Task.Ended.IsZero() {
			explanation, err := c.queue.Explain(ctx, s.Task.ID)
			c.t.Logf("the step %s is %s: %+v, %v", s.Name, s.Task.State, explanation, err)
		}
	}
}
