package container

import (
	"net"
	"os"

	"github.com/mwqueue/mw/internal/sys/handover"
)

// SavedRuntime is the state of a [Runtime] that a worker passes to its next program. Fields may only be added.
type SavedRuntime struct {
	Prefix     string
	Janitor    handover.FD
	JanitorPID int
}

// Save keeps the janitor from deleting the containers when the worker's program is replaced.
func (r *Runtime) Save(h *handover.Handover) *SavedRuntime {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.janitor == nil {
		return nil
	}
	return &SavedRuntime{r.prefix, h.Add(r.janitor), r.janitorPID}
}

// Restore takes over the janitor from [Runtime.Save].
func (r *Runtime) Restore(s *SavedRuntime) {
	if r == nil || s == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prefix = s.Prefix
	process, _ := os.FindProcess(s.JanitorPID) // never fails on Unix
	r.watchJanitorLocked(process, s.Janitor.File("pipe"))
}

// Saved is the state of a [Container] that a worker passes to its next program. Fields may only be added.
type Saved struct {
	Dir        string
	Argv       []string
	Removal    removal
	FIFO, Conn handover.FD
}

// Save returns the container's state, or nil if init has not received its command yet.
func (c *Container) Save(h *handover.Handover) *Saved {
	conn := c.running.Load()
	if conn == nil {
		return nil
	}
	return &Saved{c.dir, c.Argv, c.removal, h.Add(c.fifo), h.Add(conn)}
}

// Adopt takes over a container from [Container.Save].
func (r *Runtime) Adopt(s *Saved) (*Container, error) {
	conn, err := handover.Convert(s.Conn, net.FileConn)
	if err != nil {
		return nil, err
	}
	c := &Container{Argv: s.Argv, runtime: r, dir: s.Dir, removal: s.Removal, fifo: s.FIFO.File(clientFile)}
	c.running.Store(conn.(*net.UnixConn))
	c.conn = make(chan *net.UnixConn, 1)
	c.conn <- c.running.Load()
	return c, nil
}
