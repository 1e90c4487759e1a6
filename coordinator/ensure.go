package coordinator

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"
	"github.com/mwqueue/mw/task"
)

// EnsureTree creates the persistent roots of the queue that are missing, and the
// chroot. Any number of clients may call it at a time. With Config.Identities a new queue is
// closed to everybody else from the start.
//
// Masters of the first release make no /keys, /queues, /limits and /schedules. Who may not make them either, as
// workers may not, does without until a later master has come.
func (s *Session) EnsureTree(ctx context.Context) error {
	if err := s.ensureAccess(ctx); err != nil {
		return err
	}
	closed := s.access.Load().acls != nil
	for _, root := range task.Roots() {
		if (root == task.LocksPath || root == task.GroupsPath) && !closed { // then they are made when they are needed
			continue
		}
		err := s.ensure(ctx, root)
		isNeeded := root == task.WorkersPath || root == task.TasksPath || root == task.AssignPath
		if err != nil && (isNeeded || !errors.Is(err, ErrNoAuth)) {
			return err
		}
	}
	if closed {
		return s.closeRoot(ctx)
	}
	return nil
}

// ensureAccess creates /access if the queue is new and we know who is to have which role.
func (s *Session) ensureAccess(ctx context.Context) error {
	if s.cfg.Identities == nil || s.access.Load().acls != nil {
		return nil
	}
	if _, exists, err := s.Exists(ctx, task.TasksPath); err != nil {
		return err
	} else if exists {
		return s.readAccess(ctx) // it may have come after this session
	}
	if s.cfg.Chroot != "" {
		if err := s.ensure(ctx, "/"); err != nil {
			return err
		}
	}
	acl := aclFor(task.AccessOf(task.AccessPath), s.cfg.Identities)
	err := s.createOnce(ctx, s.abs(task.AccessPath), s.cfg.Identities.Encode(), acl)
	if errors.Is(err, ErrRefused) {
		err = fmt.Errorf("%w: it knows no identities such as %s", err, s.cfg.Identities[task.RoleServer][0])
	}
	if err != nil {
		return fmt.Errorf("ensure %s: %w", task.AccessPath, err)
	}
	return s.readAccess(ctx) // perhaps another was first
}

// closeRoot gives the root of a queue that is closed its ACL, unless it has one. Whoever made the tree may
// have ended before. The root of the service stays open where other programs have znodes, too.
func (s *Session) closeRoot(ctx context.Context) error {
	open, err := s.OpenToAll(ctx, "/")
	if err != nil || !open {
		return err
	}
	if s.cfg.Chroot == "" {
		names, _, err := s.Children(ctx, "/")
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(names, func(name string) bool { return !task.IsRoot(name) && name != "zookeeper" }); i >= 0 {
			s.log.Warn().Str("path", "/"+names[i]).Msg("other programs use this service, so everybody may create znodes beside the queue's, and become its master: " +
				"give the queue a path of its own (--servers HOST:PORT/PATH)")
			return nil
		}
	}
	acl, err := s.aclOf("/")
	if err != nil {
		return err
	}
	_, err = send(ctx, s, func(conn *zk.Conn) (*zk.Stat, error) { return conn.SetACL(s.abs("/"), acl, AnyVersion) })
	if errors.Is(err, ErrNoAuth) || errors.Is(err, ErrUnknownOutcome) && ctx.Err() == nil && s.ctx.Err() == nil {
		err = nil // another was first, or the next who comes does it
	}
	if err != nil {
		return fmt.Errorf("set the ACL of /: %w", err)
	}
	return nil
}

// ensure creates a persistent znode, and its parents, unless it exists.
func (s *Session) ensure(ctx context.Context, path string) error {
	if err := s.ensureAbs(ctx, s.abs(path)); err != nil {
		return fmt.Errorf("ensure %s: %w", path, err)
	}
	return nil
}

// ensureAbs is ensure for a path with the chroot.
func (s *Session) ensureAbs(ctx context.Context, abs string) error {
	exists, err := s.existsAbs(ctx, abs)
	if err != nil || exists {
		return err
	}
	if parent := path.Dir(abs); parent != "/" {
		if err := s.ensureAbs(ctx, parent); err != nil {
			return err
		}
	}
	acl := worldACL
	if abs == s.cfg.Chroot || strings.HasPrefix(abs, s.cfg.Chroot+"/") { // above the chroot nothing is ours
		if acl, err = s.aclOf(s.rel(abs)); err != nil {
			return err
		}
	}
	err = s.createOnce(ctx, abs, []byte{}, acl)
	return s.denied(err, s.rel(path.Dir(abs)), toCreate)
}

func (s *Session) existsAbs(ctx context.Context, abs string) (bool, error) {
	return read(ctx, s, func(conn *zk.Conn) (bool, error) {
		exists, _, err := conn.Exists(abs)
		return exists, err
	})
}

// createOnce creates a persistent znode unless it exists, over as many tries as it takes. Its path has
// the chroot.
func (s *Session) createOnce(ctx context.Context, abs string, data []byte, acl []zk.ACL) error {
	for {
		_, err := insist(ctx, s, func() (string, error) {
			return send(ctx, s, func(conn *zk.Conn) (string, error) { return conn.Create(abs, data, 0, acl) })
		})
		switch {
		case errors.Is(err, ErrNodeExists):
			return nil
		case errors.Is(err, ErrNoAuth):
			// Another may have made it just now, and closed the parent: only who may create it is told that it exists.
			if exists, lookErr := s.existsAbs(ctx, abs); exists || lookErr != nil && !errors.Is(lookErr, ErrNoAuth) {
				return lookErr
			}
			return err
		case !errors.Is(err, ErrUnknownOutcome) || ctx.Err() != nil || s.ctx.Err() != nil:
			return err
		}
	}
}

// ensureContainer creates a container, and its parents, unless it exists. The service
// deletes a container some time after its last child has gone. A service that has no
// containers gets an ordinary znode.
func (s *Session) ensureContainer(ctx context.Context, at string) error {
	acl, err := s.aclOf(at)
	if err != nil {
		return fmt.Errorf("ensure %s: %w", at, err)
	}
	for {
		_, err := insist(ctx, s, func() (string, error) {
			return send(ctx, s, func(conn *zk.Conn) (string, error) {
				return conn.CreateContainer(s.abs(at), []byte{}, zk.FlagContainer, acl)
			})
		})
		switch {
		case err == nil, errors.Is(err, ErrNodeExists):
			return nil
		case errors.Is(err, ErrNoNode):
			if err := s.ensure(ctx, path.Dir(at)); err != nil {
				return err
			}
		case errors.Is(err, ErrRefused), errors.Is(err, ErrNoAuth): // perhaps it exists: only who may create it is told so
			return s.ensure(ctx, at)
		case !errors.Is(err, ErrUnknownOutcome) || ctx.Err() != nil || s.ctx.Err() != nil:
			return fmt.Errorf("ensure %s: %w", at, err)
		}
	}
}

// remove deletes a znode of ours, over as many tries as it takes. It returns nil when
// the znode is gone already.
func (s *Session) remove(ctx context.Context, path string) error {
	var pause Backoff
	for {
		err := s.Insist(ctx, func() error { return s.Delete(ctx, path, AnyVersion) })
		switch {
		case err == nil, errors.Is(err, ErrNoNode):
			return nil
		case !errors.Is(err, ErrUnknownOutcome) || ctx.Err() != nil || s.ctx.Err() != nil:
			return err
		}
		if s.pause(ctx, &pause) != nil {
			return err
		}
	}
}
