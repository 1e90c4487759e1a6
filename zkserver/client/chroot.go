package client

import (
	"strings"

	"github.com/mwqueue/mw/zkserver/wire"
)

// serverPath prepends the chroot to path.
func (c *Client) serverPath(path string) string {
	switch {
	case c.cfg.Chroot == "":
		return path
	case path == "/":
		return c.cfg.Chroot
	}
	return c.cfg.Chroot + path
}

// clientPath strips the chroot from path.
func (c *Client) clientPath(path string) string {
	rest, ok := strings.CutPrefix(path, c.cfg.Chroot)
	switch {
	case !ok || c.cfg.Chroot == "":
		return path
	case rest == "":
		return "/"
	}
	return rest
}

// withChroot returns a copy of r with the chroot prepended to its path. r is the request of one
// operation in a multi.
func (c *Client) withChroot(r wire.Record) wire.Record {
	if c.cfg.Chroot == "" {
		return r
	}
	switch r := r.(type) {
	case *wire.CreateRequest:
		q := *r
		q.Path = c.serverPath(q.Path)
		return &q
	case *wire.CreateTTLRequest:
		q := *r
		q.Path = c.serverPath(q.Path)
		return &q
	case *wire.DeleteRequest:
		q := *r
		q.Path = c.serverPath(q.Path)
		return &q
	case *wire.SetDataRequest:
		q := *r
		q.Path = c.serverPath(q.Path)
		return &q
	case *wire.CheckRequest:
		q := *r
		q.Path = c.serverPath(q.Path)
		return &q
	case *wire.PathWatchRequest:
		q := *r
		q.Path = c.serverPath(q.Path)
		return &q
	}
	return r
}
