package worker

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/direct"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/internal/sys/handover"
	"github.com/mwqueue/mw/internal/sys/proc"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker/account"
	"github.com/mwqueue/mw/worker/guard"
)

// previousProgram returns the state that [Worker.Reload] has passed to this program, or nil.
var previousProgram = sync.OnceValues(func() (*savedWorker, error) {
	var s savedWorker
	if ok, err := handover.Receive(&s); !ok {
		return nil, err
	}
	return &s, nil
})

// IsReloaded reports whether [Worker.Reload] has started this program. A program that starts child processes
// before it calls [New] must call IsReloaded first, so that they do not inherit the worker's files.
func IsReloaded() bool {
	s, _ := previousProgram()
	return s != nil
}

// An adoption is the extra state of an attempt whose command the previous program has started.
type adoption struct {
	launch
	savedAt     time.Time
	askedToExit bool
	guests      []*guard.Command
	endOutput   func()        // see output.Store.Begin
	waiting     chan struct{} // closed when the command is in the commandTable
}

// adopt continues the attempts of the previous program, as those of a suspended instance.
func (w *Worker) adopt(s *savedWorker) error {
	w.sessions, w.drain = s.Guard.Lease, s.Drain
	w.healthTracker.now.unhealthy = s.Unhealthy
	w.containers.Restore(s.Runtime)
	w.dir.outputs.SetTree(s.Tree)
	w.gpuLocks.tree = s.Tree
	w.gpuLocks.Adopt(s.GPULocks)
	if s.Direct != 0 {
		ln, err := handover.Convert(s.Direct, net.FileListener)
		if err != nil {
			return err
		}
		w.holdDirect(direct.NewListener(ln.(*net.TCPListener), s.DirectAddr))
	}
	commands, err := w.launcher.Adopt(s.Guard)
	if err != nil {
		return err
	}
	i := w.newInstance(s.Instance, nil)
	i.tree = s.Tree
	for n := range s.Attempts {
		saved := &s.Attempts[n]
		a, err := i.restoreAttempt(saved)
		if err == nil {
			a.adopted.savedAt = s.At
			for _, number := range saved.Guests {
				if cmd := commands[number]; cmd != nil {
					a.adopted.guests = append(a.adopted.guests, cmd)
				}
			}
			err = w.restoreLaunch(a, saved, commands[saved.Command])
		}
		if err != nil {
			return fmt.Errorf("adopt %s: %w", saved.Name, err)
		}
		adopted := i.slots.adopt(saved.Name, a)
		adopted.nodeSlots.Store(saved.NodeSlots)
		i.start(context.Background(), adopted)
		<-a.adopted.waiting
	}
	w.busy = i.slots.busy
	i.suspend(s.LeaseEnd)
	i.log.Info().Str("version", w.cfg.Version).Int("tasks", len(s.Attempts)).Msg("worker reloaded")
	return nil
}

func (i *instance) restoreAttempt(s *savedAttempt) (a *attempt, err error) {
	w := i.w
	a = reader{instance: i.name, tree: i.tree, lease: i.number}.newAttempt(s.Name, s.Assignment, s.Fence)
	if a.spec, err = task.ParseSpec(s.Spec); err != nil {
		return nil, err
	}
	a.number, a.charged, a.element, a.first = s.Number, s.Charged, s.Element, s.First
	a.generation = s.Generation
	a.readAt, a.started, a.expires = s.Read, s.Started, s.Expires
	a.gpus, a.user = w.gpus.Adopt(s.GPUs, a.spec.Needs[task.MilliGPUs]), w.users.restore(s.Account)
	a.secrets = make(map[string]string)
	for name, value := range s.Secrets {
		a.secrets[name] = string(value)
	}
	a.mask = secret.NewTaskMasker(a.secrets)
	a.afterDir, a.endedOutput = s.AfterDir, s.EndedOutput
	if a.results = s.Results.restore(a.runAs()); a.results != nil {
		a.result = filepath.Join(a.results.path, resultFile)
	}
	if a.unit != nil {
		a.unit.slot = s.Slot
		a.unit.applySpec(&a.spec)
	}
	a.adopted = &adoption{askedToExit: s.AskedToExit, waiting: make(chan struct{})}
	w.beginProgress(a)
	a.progress.Restore(s.Progress)
	if a.isShare {
		return a, nil
	}
	w.dir.outputs.Path(a.output(), "stdout")                     // records that the attempt may have files
	a.adopted.endOutput = w.dir.outputs.BeginElement(a.output()) // Begin would delete them.
	return a, a.parent.Restore(s.Parent)
}

func (w *Worker) restoreLaunch(a *attempt, s *savedAttempt, cmd *guard.Command) (err error) {
	l := &a.adopted.launch
	*l = launch{
		cmd: cmd, began: s.Began, path: s.Path, dir: s.Dir, stdin: s.Stdin,
		scratch: s.Scratch.restore(a.runAs()), jobFiles: s.JobFiles.restore(a.runAs()), jobEnv: s.JobEnv,
	}
	if l.scratch != nil {
		a.scratchDir = l.dir
	}
	if s.Cgroup != nil {
		l.group = &proc.CommandCgroup{Cgroup: proc.Cgroup(s.Cgroup.Dir)}
	}
	if len(s.Inputs)+len(s.InputRemovals)+len(s.InputWarnings) > 0 && l.scratch != nil && l.scratch.isInPlace() {
		if root, err := os.OpenRoot(s.Dir); err == nil { // The command may have removed its directory.
			l.inputs = &placedInputs{root, s.Inputs, s.InputStats, s.InputWarnings, s.InputOrigins, s.InputRemovals, s.NotInherited}
		}
	}
	if s.Socket != 0 {
		l.socket, err = a.user.sockets.Adopt(s.Socket, s.SocketPath, a.progress)
	}
	if s.Container != nil && err == nil {
		l.container, err = w.containers.Adopt(s.Container)
	}
	return err
}

// restore opens a scratch directory again. If that fails, the directory counts as changed.
func (s *savedScratch) restore(user *account.Account) *scratch {
	if s == nil {
		return nil
	}
	fd, err := syscall.Open(s.Path, syscall.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NOFOLLOW|syscall.O_CLOEXEC, 0)
	if err != nil {
		fd = -1
	}
	return &scratch{path: s.Path, user: user, fd: fd, stat: s.Stat, since: time.Now()}
}

// restore returns the user of an adopted command. It does not depend on the name service.
func (t *userTable) restore(a *account.Account) *commandUser {
	if a == nil || t.fixed.account == nil || a.UID == t.fixed.account.UID {
		return &t.fixed
	}
	t.dir.outputs.MakePrivate() // The command must not read other owners' output, even before the next attempt starts.
	return &commandUser{account: a, sockets: t.socketsOf(a), isAllocated: inventory.IsAllocatedID(a.UID)}
}

// adopt adds a running attempt of the previous program.
func (s *slots) adopt(name task.ID, attempt *attempt) *assignment {
	a := s.add(name)
	a.phase, a.attempt = running, attempt
	a.launched.Store(true)
	if s.busy++; attempt.assigned.Suspect() {
		s.isolated = a
	}
	return a
}
