package worker

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/launch/passenv"
	"github.com/mwqueue/mw/internal/policy/fieldsize"
	"github.com/mwqueue/mw/internal/records/limits"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/guard"
	"github.com/rs/zerolog"
)

// Config configures a worker. The zero value of a field selects its default.
type Config struct {
	// Coordinator configures the connection to ZooKeeper. Its SessionTimeout defaults to
	// [coordinator.LongTimeout].
	Coordinator coordinator.Config

	// Name is the worker's name. Each registration appends a unique suffix. Default: the host name.
	Name string

	// Slots is the maximum number of tasks that run concurrently. Default: runtime.GOMAXPROCS(0).
	Slots int

	// Queues lists the queues that the worker serves; see [task.CheckQueue]. Tasks without a queue
	// are in [task.DefaultQueue]. Default: all queues.
	Queues []string

	// Labels describe the worker. A task selects workers by label with [task.Spec].On. The labels
	// "arch" and "os" default to runtime.GOARCH and runtime.GOOS.
	Labels map[string]string

	// Offers lists the worker's resources, such as licenses, and their amounts. Tasks request
	// resources with the Needs field of their spec. [task.CPUs] cannot be set here; it equals
	// Slots. [task.Memory] defaults to the machine's memory, or to the cgroup limit if that is
	// lower. [task.GPUs] defaults to the machine's NVIDIA and AMD GPUs, except those hidden by
	// CUDA_VISIBLE_DEVICES or ROCR_VISIBLE_DEVICES.
	Offers task.Amounts

	// GPUs lists the devices, by index or UUID, that are allocated exclusively to tasks. If it is
	// nil, the first detected devices are used. An empty, non-nil slice means no GPUs.
	GPUs []string

	// HideGPUs empties CUDA_VISIBLE_DEVICES and ROCR_VISIBLE_DEVICES for commands that request no GPU.
	HideGPUs bool

	// ReloadProgram is the absolute path that [Worker.Reload] executes. It may contain symbolic links that an
	// upgrade switches. Default: the program of Guard.
	ReloadProgram string

	// LimitMemory runs each command in a cgroup, and kills commands that use more memory than they
	// declare in [task.Spec].Needs. It requires permission to create cgroups; without that permission,
	// the worker logs that limits are not enforced. The worker process moves into a new cgroup, so it
	// must not have started any child process yet.
	LimitMemory bool

	// KillDaemons kills all processes in a command's cgroup when the command ends. It applies with LimitMemory,
	// and New then fails without cgroups. By default, a daemon that has changed its title or environment can run
	// until the worker is idle, unless its command declares its memory.
	KillDaemons bool

	// KillDaemonsIfPossible has the effect of KillDaemons if the worker has cgroups, and otherwise no effect.
	KillDaemonsIfPossible bool

	// ReserveMemory is the number of bytes of the machine's memory that are left to the system. The rest is
	// the default of [task.Memory] in Offers. With a reserve and LimitMemory, all commands together are limited
	// to that rest, and cannot use up the worker's limit on processes. Default: no reserve.
	ReserveMemory int64

	// Dir holds outputs and scratch directories. One worker at a time may use
	// it. New creates it if it is missing. There is no default.
	Dir string

	// Keep is an existing directory on a shared file system. If it is set, task output and files
	// are stored there instead of in Dir, and any worker that uses the same directory can serve
	// them. All those workers must run as the same user. Default: none.
	Keep string

	// Listen is the address of the HTTP server. It serves task output to every admitted client.
	// Default: 127.0.0.1:0. If RunAs or Coordinator.Identities is set, the default address does not
	// serve output, because other users or their tasks could read it.
	Listen string

	// Shared lets every account on this machine connect to the HTTP server. By default, a port on loopback admits only
	// this process's account, root and the members of the Unix group SharedGroup. An access file adds service accounts.
	Shared      bool
	SharedGroup string

	// Advertise is the host name or IP address at which other machines reach the port for direct
	// connections. Default: the local address of the connection to ZooKeeper.
	Advertise string

	// Ports is a range such as "7200-7299". Listeners without a fixed port use a port from this range.
	// Default: any free port.
	Ports string

	// Listener is used in place of Listen when it is not nil. The Worker closes it.
	Listener net.Listener

	// OutputLimit is the maximum number of bytes stored on disk for each stream of an attempt. The
	// file holds the unmodified start of the stream. The attempt record holds the stream's tail and
	// total length. Default: limited only by OutputTotal.
	OutputLimit int64

	// OutputTotal is the disk quota for all output, in bytes. The oldest output of finished
	// attempts is removed first. If running tasks alone exceed the quota, the start of the longest
	// output is discarded. If a client is following that output, the command blocks until the
	// client has read it. Default: 1 GiB.
	OutputTotal int64

	// OutputAge is how long an output is kept after its attempt has ended.
	// Default: 24 h.
	OutputAge time.Duration

	// InputCache is the disk quota, in bytes, for the cache of inputs from the blob store. Default:
	// 10 GiB.
	InputCache int64

	// Leave, if true, makes a draining worker exit as soon as its last task finishes. Otherwise the
	// worker stays for up to 10 minutes while clients are reading task output or are expected to
	// read it.
	Leave bool

	// IdleTimeout makes the worker drain and exit after it has run no task for this long. Default:
	// never.
	IdleTimeout time.Duration

	// TimeLimit is the time, counted from [New], within which the worker exits. Shortly before the
	// limit, the worker stops its tasks and hands them back, and Run returns nil. The worker starts
	// no task whose timeout is longer than the time until then. Default: none.
	TimeLimit time.Duration

	// Ticket is set by "mw autoscale" for the workers that it starts. The worker can register only
	// while the ticket exists, and drains when the ticket is deleted.
	Ticket string

	// Temporary states that the machine and its disk may vanish at any time. Such a worker uploads all of its output
	// before it exits, and so does a worker with a Ticket, an IdleTimeout or a TimeLimit.
	Temporary bool

	// Node keeps the worker listed as down after it has stopped, until "mw workers rm" removes it. It has no effect
	// with Temporary, a Ticket, an IdleTimeout or a TimeLimit.
	Node bool

	// StopGrace is the time between SIGTERM and SIGKILL when the worker kills a command. Default:
	// 10 s.
	StopGrace time.Duration

	// HealthCheck is a shell command that the worker runs at start-up and then periodically, as its
	// own user and with its own environment. While the command fails, or takes more than 30 s, the
	// worker starts no task. Running tasks continue. Default: none.
	HealthCheck string

	// HealthInterval is the pause between two health checks. Default: 30 s.
	HealthInterval time.Duration

	// Handlers maps handler names to Go functions, which run in the worker's process.
	Handlers map[string]Handler

	// Programs maps handler names to executables, so that handlers can be written in any language.
	// A program runs like a command, so Guard must be set. It reads the task's payload from stdin
	// as one line of JSON. Its stdout, at most [task.MaxResult] bytes, becomes the task's result,
	// unless it writes a result to $MW_RESULT.
	Programs map[string]string

	// Guard is the command line of a program that calls [RunGuard]. If Guard is empty, the worker
	// runs only the Go functions in Handlers.
	Guard []string

	// Env is the base environment of commands, as "NAME=value" entries. Default: the worker's PATH,
	// HOME, LANG, USER and TMPDIR.
	Env []string

	// PassEnv names further variables of the worker's environment that commands and handler programs
	// inherit, whatever their account or container. In a name, * matches any text. Env and a task's own
	// variables override them. MW_ variables and variables that hold an mw credential are never passed,
	// and naming one is an error. Default: none.
	PassEnv []string

	// ContainerRuntime runs the tasks that have an image: "podman", "apptainer", "docker", or "auto"
	// for the first of these that is installed. It requires Linux and a statically linked Guard.
	// Docker cannot be combined with RunAs or RunAsOwner. Default: "none".
	ContainerRuntime string

	// RunAs is the local account, as USER or USER:GROUP, that runs commands and handler programs.
	// These processes get that user's groups and home directory and none of the worker's
	// privileges, so they cannot read the worker's keys or its files in Dir. RunAs requires Linux
	// and a worker that runs as root. It does not apply to Go handlers, which run in the worker's
	// process. Unless the mode of "mw cluster accounts" is shared, RunAs runs only the commands
	// without a verified owner. Default: the worker's own user, which then runs the commands of only
	// one verified owner.
	RunAs string

	// RunAsOwner runs commands and handler programs as the local account that has the name of the
	// task's verified owner, unless that is root or a system account. A task without a verified
	// owner runs as RunAs or, if RunAs is empty, not on this worker. The requirements and the effects
	// are otherwise those of RunAs, but Listen never serves output.
	RunAsOwner bool

	// HookEnv is added to the environment of hook commands, so that they can connect to the
	// cluster. See [task.Spec.Hook]. Other commands receive only the entries MW_SERVERS and
	// MW_ACCESS=none. MW_SERVERS defaults to the servers in Coordinator.
	HookEnv []string

	// Traces is the URL of an OpenTelemetry collector, such as http://127.0.0.1:4318. The worker
	// exports spans for tasks with the variable TRACEPARENT or the label trace/traceparent. Default: none.
	Traces string

	// KeyFile is the path of the worker's private key file, if any. "mw doctor" reports when the
	// key expires and whether other users can read it.
	KeyFile string

	// CertFile is the path of this process's certificate, if it is not in KeyFile. The
	// certificate's expiry is logged and exported as a metric.
	CertFile string

	// CAFile is the path of the trusted CAs, if they are not in KeyFile. Their expiry is reported too.
	CAFile string

	// Version is shown in the worker's registration.
	Version string

	// Log receives messages for operators. The zero Logger is silent.
	Log zerolog.Logger

	// LogEveryFailure removes the limit of 10 logged failures per minute. If a log handler submits a task for each
	// entry, it must then skip the entries of its own tasks.
	LogEveryFailure bool

	previous *savedWorker // set by New after a reload
	passed   []string     // the entries that PassEnv selects
}

const defaultListen = "127.0.0.1:0"

func (c Config) withDefaults() (Config, error) {
	if c.Name == "" {
		name, err := os.Hostname()
		if err != nil {
			return c, fmt.Errorf("worker: get host name: %w", err)
		}
		c.Name = name
	}
	c.Coordinator.SessionTimeout = cmp.Or(c.Coordinator.SessionTimeout, coordinator.LongTimeout)
	c.Slots = cmp.Or(c.Slots, runtime.GOMAXPROCS(0))
	c.Listen = cmp.Or(c.Listen, defaultListen)
	c.OutputLimit = cmp.Or(c.OutputLimit, math.MaxInt64)
	c.OutputTotal = cmp.Or(c.OutputTotal, 1<<30)
	c.InputCache = cmp.Or(c.InputCache, 10<<30)
	c.OutputAge = cmp.Or(c.OutputAge, 24*time.Hour)
	c.StopGrace = cmp.Or(c.StopGrace, 10*time.Second)
	c.HealthInterval = cmp.Or(c.HealthInterval, defaultHealthInterval)
	labels := map[string]string{"arch": runtime.GOARCH, "os": runtime.GOOS}
	maps.Copy(labels, c.Labels)
	c.Labels = labels
	for name, n := range c.Offers {
		if err := task.CheckAmount(name, n); err != nil {
			return c, fmt.Errorf("%w: %w", ErrOffers, err)
		}
		if limits.IsKeyed(name) {
			return c, fmt.Errorf("%w: %s has a key, so it can only be a cluster-wide limit", ErrOffers, name)
		}
		if name == task.CPUs {
			return c, errors.New("worker: cpus cannot be set in Offers; set Slots instead")
		}
	}
	offers := task.Amounts{}
	if memory := hostinfo.Memory(); memory > 0 {
		if c.ReserveMemory < 0 || c.ReserveMemory >= memory {
			return c, fmt.Errorf("worker: cannot reserve %s of memory, because the machine has %s; choose a smaller reserve", task.SizeText(c.ReserveMemory), task.SizeText(memory))
		}
		offers[task.Memory] = min(memory-c.ReserveMemory, cgroupMemory())
	}
	maps.Copy(offers, c.Offers)
	c.Offers = offers
	if err := cmp.Or(c.checkPrograms(), c.checkTicket()); err != nil {
		return c, err
	}
	handlers := slices.AppendSeq(slices.Collect(maps.Keys(c.Handlers)), maps.Keys(c.Programs))
	if err := fieldsize.Check(&fieldsize.Worker{Name: c.Name, Version: c.Version, Handlers: handlers, Labels: c.Labels}); err != nil {
		return c, fmt.Errorf("worker: %w", err)
	}
	for _, name := range c.Queues {
		if err := task.CheckQueue(name); err != nil {
			return c, fmt.Errorf("worker: %w", err)
		}
	}
	if c.Env == nil {
		c.Env = guard.Inherited(passenv.Defaults...)
	}
	if err := passenv.Check(c.PassEnv, os.Environ()); err != nil {
		return c, fmt.Errorf("worker: PassEnv: %w", err)
	}
	c.passed = passenv.Select(c.PassEnv, os.Environ())
	c.Env = append(c.clusterEnv(), c.Env...)
	switch {
	case strings.ContainsAny(c.Name, "/\x00") || c.Name == "." || c.Name == "..":
		return c, fmt.Errorf("worker: name %q is not a valid znode name", c.Name)
	case c.Slots < 1:
		return c, fmt.Errorf("worker: %d slots: must be at least 1", c.Slots)
	case c.OutputLimit < 0 || c.OutputTotal < 0 || c.OutputAge < 0 || c.StopGrace < 0:
		return c, errors.New("worker: OutputLimit, OutputTotal, OutputAge and StopGrace must not be negative")
	case c.IdleTimeout < 0 || c.TimeLimit < 0:
		return c, errors.New("worker: IdleTimeout and TimeLimit must not be negative")
	case c.InputCache < 0:
		return c, errors.New("worker: InputCache must not be negative")
	case c.HealthInterval < 0:
		return c, errors.New("worker: HealthInterval must not be negative")
	case c.Dir == "":
		return c, errors.New("worker: no data directory given")
	}
	dir, err := filepath.Abs(c.Dir)
	if err != nil {
		return c, fmt.Errorf("worker: %w", err)
	}
	c.Dir = dir
	if c.Keep != "" {
		if c.Keep, err = filepath.Abs(c.Keep); err != nil {
			return c, fmt.Errorf("worker: %w", err)
		}
	}
	return c, nil
}

// isTemporary reports whether the worker is not expected to return after its exit.
func (c *Config) isTemporary() bool {
	return c.Temporary || c.Ticket != "" || c.IdleTimeout > 0 || c.TimeLimit > 0
}
