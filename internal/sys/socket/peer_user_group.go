package socket

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
)

const (
	// membershipLifetime is how long an account's membership is cached, so that a flood of connections causes few lookups.
	membershipLifetime = time.Second

	lookupTimeout = 5 * time.Second
)

// groupMembers looks up whether accounts belong to a group. The kernel reports only the user of a socket, so the
// account database decides, and not the groups of the peer's process.
type groupMembers struct {
	group  string // a name or a number; empty for no group
	log    zerolog.Logger
	known  sync.Map // from a user ID to its membership
	warned sync.Once
}

type membership struct {
	isMember bool
	at       time.Time
}

// has reports whether an account belongs to the group. If the lookup fails, the previous answer stands.
func (m *groupMembers) has(uid int) bool {
	if m.group == "" {
		return false
	}
	cached, _ := m.known.Load(uid)
	known, _ := cached.(membership)
	if time.Since(known.at) < membershipLifetime {
		return known.isMember
	}
	if isMember, err := m.lookUp(uid); err == nil {
		known.isMember = isMember
	} else {
		m.log.Warn().Err(err).Str("account", AccountName(uid)).Msg("cannot look up the members of the shared group")
	}
	known.at = time.Now()
	m.known.Store(uid, known)
	return known.isMember
}

func (m *groupMembers) lookUp(uid int) (isMember bool, err error) {
	group, err := getent("group", m.group)
	if err != nil {
		return false, err
	}
	if group == "" {
		m.warned.Do(func() { m.log.Warn().Str("group", m.group).Msg("the shared group does not exist") })
		return false, nil
	}
	account, err := getent("passwd", strconv.Itoa(uid))
	return belongsTo(account, group), err
}

// belongsTo reports whether a line of passwd(5) describes a member of a line of group(5).
func belongsTo(account, group string) bool {
	const name, primaryGroup = 0, 3
	const id, members = 2, 3
	a, g := strings.Split(account, ":"), strings.Split(group, ":")
	if len(a) <= primaryGroup || len(g) <= members {
		return false
	}
	return a[primaryGroup] == g[id] || slices.Contains(strings.Split(g[members], ","), a[name])
}

// getent returns an entry of the account database, or "" if it has none. Without cgo, package os/user would miss
// the accounts of a directory service.
func getent(database, key string) (string, error) {
	const notFound = 2
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "getent", database, key).Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == notFound {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("getent %s %s: %w", database, key, err)
	}
	return strings.TrimSpace(string(out)), nil
}
