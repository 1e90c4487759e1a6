package local_test

import (
	"context"
	"fmt"
	"net"
	"path"
	"regexp"
	"strings"

	"github.com/mwqueue/mw/internal/testing/faultproxy"
	"github.com/mwqueue/mw/task"
)

// A fault describes a crash or pause that is injected at one of a process's writes.
type fault struct {
	write string // the write, as named by [writeName]: "worker: create /tasks/*/status"
	after bool   // the server applies the write, but the reply is withheld
	pause bool   // pause the process until its session has expired, instead of crashing it
}

func (f fault) String() string {
	when, how := "before", "exit"
	if f.after {
		when = "after"
	}
	if f.pause {
		how = "pause"
	}
	return fmt.Sprintf("%s %s, %s", when, f.write, how)
}

// pause is how long a paused process is disconnected. It exceeds the session timeout.
const pause = 2 * virtualTimeout

type dial = func(ctx context.Context, network, addr string) (net.Conn, error)

// faultsOf returns the function that decides the fate of each write of a process. The exit function crashes the
// process without blocking.
func (d *scenario) faultsOf(role string, exit func()) func([]faultproxy.Change) *faultproxy.Fault {
	return func(changes []faultproxy.Change) *faultproxy.Fault {
		for _, change := range changes {
			switch f, isHit := d.faultAt(writeName(role, change)); {
			case isHit && f.pause:
				return &faultproxy.Fault{Applied: f.after, Pause: pause}
			case isHit:
				return &faultproxy.Fault{Applied: f.after, Then: exit}
			}
		}
		return nil
	}
}

// anyRole is the process role that is recorded for the creation of a top-level znode, other than
// the master's znode. Whichever process starts first creates these znodes, so the real role varies.
const anyRole = "anybody"

// writeName describes a change by a process, for example "worker: create /tasks/*/status".
func writeName(role string, c faultproxy.Change) string {
	if c.Verb == "create" && path.Dir(c.Path) == "/" && c.Path != task.MasterPath {
		role = anyRole
	}
	return role + ": " + c.Verb + " " + pattern(c.Path)
}

var (
	named   = regexp.MustCompile(`^/(workers|assign|keys|queues|limits|schedules|blobstore/pins|blobstore/servers|blobstore/stores|health|history|history-definitions|key-records|leases|revoked-tokens)/[^/]+`)
	unique  = regexp.MustCompile(`/skip-.*`)
	hashed  = regexp.MustCompile(`/[0-9a-f]{32}(-|$)`)
	numbers = regexp.MustCompile(`\d+`)
)

// pattern replaces the variable parts of a path, such as names and numbers, with "*".
func pattern(p string) string {
	p = named.ReplaceAllStringFunc(p, func(p string) string { return path.Dir(p) + "/*" })
	if strings.HasSuffix(p, "-") {
		p += "0" // a sequential znode
	}
	p = hashed.ReplaceAllString(p, "/*$1")
	p = unique.ReplaceAllString(p, "/skip")
	return strings.ReplaceAll(numbers.ReplaceAllString(p, "*"), "task-*", "*")
}
