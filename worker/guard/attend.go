package guard

import (
	"time"

	"golang.org/x/sys/unix"
)

// youth is how long nobody looks after a command. Most have ended by then.
const youth = 5 * time.Millisecond

// attendLoop looks after the commands that are no longer young: it tells the owner of
// their process, and has their outputs read. It never returns.
func (g *guard) attendLoop() {
	for range g.begun {
		for {
			c, wait := g.nextToAttend()
			if c == nil {
				break
			}
			if wait > 0 {
				time.Sleep(wait)
				continue
			}
			g.copyOutputs(c)
		}
	}
}

// nextToAttend returns the oldest command that nobody has looked after, and how long it is
// young still; nil: there is none. If it is not, the caller looks after it.
func (g *guard) nextToAttend() (c *child, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for len(g.young) > 0 {
		c = g.young[0]
		wait := youth - time.Since(c.began)
		if !c.attended && wait > 0 {
			return c, wait
		}
		g.young[0] = nil
		g.young = g.young[1:]
		if !c.attended {
			c.attended = true
			g.events.send(appendCommand(nil, frameStarted, c.id, c.pid))
			return c, 0
		}
	}
	return nil, 0
}

// copyOutputs starts to copy the outputs of a command.
func (g *guard) copyOutputs(c *child) {
	for _, s := range c.streams {
		go func() { // ends with the pipe, drainGrace after the process at the latest
			s.copyOut()
			g.partEnded(c)
		}()
	}
}

// endOutputs ends the outputs of a dead command. young says that nobody has read them yet.
func (g *guard) endOutputs(c *child, young bool) {
	if young && areSilent(c.streams) {
		for _, s := range c.streams {
			s.close()
		}
		c.parts.Add(-2)
		return
	}
	if young {
		g.copyOutputs(c)
	}
	if c.parts.Load() == 1 {
		return
	}
	time.AfterFunc(drainGrace, func() { // for those that do not end by themselves
		for _, s := range c.streams {
			s.expire()
		}
	})
}

// areSilent reports whether nothing is in the pipes, and nobody can write to them any more.
func areSilent(streams [2]*stream) bool {
	fds := [2]unix.PollFd{{Fd: int32(streams[0].fd), Events: unix.POLLIN}, {Fd: int32(streams[1].fd), Events: unix.POLLIN}}
	_, err := unix.Poll(fds[:], 0)
	return err == nil && fds[0].Revents == unix.POLLHUP && fds[1].Revents == unix.POLLHUP
}
