package audit

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rs/zerolog"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/zkretry"
	"github.com/mwqueue/mw/task"
)

// The log is under /groups, because clients can create znodes there with the ACLs of every release.
// It has two parts that are trimmed separately, so that the everyday operations of users cannot push
// out the rare changes of settings.
const (
	root         = task.GroupsPath + "/.audit"
	tasksPart    = root + "/tasks"
	settingsPart = root + "/settings"
	namePrefix   = "entry-"
)

const (
	// Keep is the number of entries that each part of the log keeps.
	Keep = 5000

	// trimBatch is the number of appends between two trims.
	trimBatch = 100

	// writeTimeout bounds an append, which continues after its operation's context is done.
	writeTimeout = 5 * time.Second
)

// A Log is a cluster's audit log.
type Log struct {
	Sessions *coordinator.Client
	Log      zerolog.Logger // receives a warning for each entry that cannot be written
	User     string         // the claimed name, if a context carries no caller
}

// A record is the data of an entry's znode.
//
//mw:record Audit entry: One entry of the audit log. Its time is the ctime of its znode, and `target` and `detail` are cut to 256 bytes.
type record struct {
	Entry
	ID string `json:"id"` // a random string; readers ignore the duplicates that a lost reply can cause
}

// Record logs that the caller has performed an action, such as "token create", on a target. The
// arguments must not contain secrets. A failure is only a warning, because the action has happened.
func (l Log) Record(ctx context.Context, action, target, detail string) {
	l.Warn(l.Append(ctx, Entry{Action: action, Target: target, Detail: detail}))
}

// RecordOutcome logs an operation that has returned err. A failed operation is logged only if it may
// have taken effect.
func (l Log) RecordOutcome(ctx context.Context, err error, e Entry) {
	if errors.Is(err, coordinator.ErrUnknownOutcome) {
		e.Detail = "(outcome unknown) " + e.Detail
	} else if err != nil {
		return
	}
	l.Warn(l.Append(ctx, e))
}

// Warn logs an error from [Log.Append], unless it is nil.
func (l Log) Warn(err error) {
	if err != nil {
		l.Log.Warn().Err(err).Msg("the operation may be missing from the audit log")
	}
}

// Append adds an entry in the caller's name. It keeps trying for five seconds, even if ctx is done.
func (l Log) Append(ctx context.Context, e Entry) error {
	id := caller.From(ctx)
	e.User, e.Token, e.ByTask, e.Verified = cmp.Or(id.Name, l.User), id.Token, task.ID(id.Task), id.Verified
	e.User, e.Target, e.Detail = shorten(e.User), shorten(e.Target), shorten(e.Detail)
	data, err := json.Marshal(record{e, rand.Text()[:16]})
	if err != nil {
		return err
	}
	part := settingsPart
	if e.isFrequent() {
		part = tasksPart
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), writeTimeout)
	defer cancel()
	if err := l.retry(ctx, func(s *coordinator.Session) error { return appendTo(ctx, s, part, data) }); err != nil {
		return fmt.Errorf("record %q in the audit log: %w", e.Action, err)
	}
	return nil
}

// retry calls try with a live session until try succeeds, fails permanently, or ctx is done.
func (l Log) retry(ctx context.Context, try func(*coordinator.Session) error) error {
	withSession := func(ctx context.Context, use func(*coordinator.Session) error) error {
		s, err := l.Sessions.Session(ctx)
		if err != nil {
			return err
		}
		return use(s)
	}
	outages := []error{coordinator.ErrSessionLost, coordinator.ErrNoServer}
	return zkretry.Loop{WithSession: withSession, RetryOn: outages, Persistent: true}.Do(ctx, try)
}

func appendTo(ctx context.Context, s *coordinator.Session, part string, data []byte) error {
	created, err := s.Create(ctx, part+"/"+namePrefix, data, coordinator.Sequential)
	if errors.Is(err, coordinator.ErrNoNode) {
		if err = ensure(ctx, s, part); err == nil {
			created, err = s.Create(ctx, part+"/"+namePrefix, data, coordinator.Sequential)
		}
	}
	if err == nil && numberOf(path.Base(created))%trimBatch == trimBatch-1 {
		trim(ctx, s, part)
	}
	return err
}

// ensure creates a znode and its missing ancestors, except the root.
func ensure(ctx context.Context, s *coordinator.Session, at string) error {
	_, err := s.Create(ctx, at, nil, coordinator.Persistent)
	if parent := path.Dir(at); errors.Is(err, coordinator.ErrNoNode) && parent != "/" {
		if err = ensure(ctx, s, parent); err == nil {
			_, err = s.Create(ctx, at, nil, coordinator.Persistent)
		}
	}
	if errors.Is(err, coordinator.ErrNodeExists) {
		return nil
	}
	return err
}

// trim deletes all but the newest Keep entries of a part. If it fails, the next trim catches up.
func trim(ctx context.Context, s *coordinator.Session, part string) {
	paths, _ := list(ctx, s, part)
	for old := range slices.Chunk(paths[min(Keep, len(paths)):], trimBatch) {
		ops := make([]coordinator.Op, len(old))
		for i, at := range old {
			ops[i] = coordinator.DeleteOp(at, coordinator.AnyVersion)
		}
		_, _ = s.Multi(ctx, ops...)
	}
}

func numberOf(name string) int {
	n, _ := strconv.Atoi(strings.TrimPrefix(name, namePrefix))
	return n
}

// list returns the paths of a part's entries, newest first.
func list(ctx context.Context, s *coordinator.Session, part string) ([]string, error) {
	names, _, err := s.Children(ctx, part)
	if errors.Is(err, coordinator.ErrNoNode) {
		return nil, nil
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(numberOf(b), numberOf(a)) })
	for i, name := range names {
		names[i] = part + "/" + name
	}
	return names, err
}

// A storedEntry is an entry with its position in the whole log.
type storedEntry struct {
	Entry
	zxid int64
}

// Read returns the entries that match q, oldest first.
func (l Log) Read(ctx context.Context, q Query) ([]Entry, error) {
	var found []storedEntry
	err := l.retry(ctx, func(s *coordinator.Session) error {
		if err := s.Sync(ctx, "/"); err != nil {
			return err
		}
		tasks, err := readPart(ctx, s, tasksPart, q)
		if err != nil {
			return err
		}
		settings, err := readPart(ctx, s, settingsPart, q)
		found = append(tasks, settings...)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the audit log: %w", err)
	}
	slices.SortFunc(found, func(a, b storedEntry) int { return cmp.Compare(a.zxid, b.zxid) })
	if q.Limit > 0 {
		found = found[max(0, len(found)-q.Limit):]
	}
	entries := make([]Entry, len(found))
	for i, e := range found {
		entries[i] = e.Entry
	}
	return entries, nil
}

// readPart reads a part from its newest entry back, until it has enough matches.
func readPart(ctx context.Context, s *coordinator.Session, part string, q Query) (found []storedEntry, err error) {
	paths, err := list(ctx, s, part)
	if err != nil {
		return nil, err
	}
	seen := make(map[string]bool)
	for some := range slices.Chunk(paths, 256) {
		for i, got := range s.GetEach(ctx, some) {
			if errors.Is(got.Err, coordinator.ErrNoNode) { // trimmed since the listing
				continue
			}
			if got.Err != nil {
				return nil, got.Err
			}
			var r record
			if json.Unmarshal(got.Bytes, &r) != nil {
				r = record{Entry: Entry{Action: "unreadable", Target: some[i]}}
			}
			if r.Time = got.Stat.Ctime.UTC(); q.matches(r.Entry) && !seen[r.ID] {
				found, seen[r.ID] = append(found, storedEntry{r.Entry, got.Stat.Czxid}), r.ID != ""
			}
		}
		if q.Limit > 0 && len(found) >= q.Limit {
			break
		}
	}
	return found, nil
}
