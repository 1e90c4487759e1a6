package enroll

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/sso"
	"github.com/mwqueue/mw/internal/store/inventory"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/tree"
)

// This file plans the restore of a cluster that "mw cluster" manages. It does no I/O.
//
// A restore returns tasks to the time of a backup. Credentials must not go back with them, because that would undo
// revocations and lose hosts. The plan therefore takes the hosts, the tokens, the keys and the authority from the
// newest [RestoreSource] that has them. Work that was stopped together with a token or an owner stays stopped. The plan
// describes the result before anything is changed.

// credentialPaths are the roots of the znodes that hold hosts, tokens, the rules of single sign-on and Unix accounts.
var credentialPaths = []string{Path, task.TokensPath, auth.RevokedPath, sso.Path, inventory.AccountsPath}

// ErrOtherCluster means that the backup and the host belong to different clusters.
var ErrOtherCluster = errors.New("this host belongs to another cluster than the backup")

// A RestoreSource is a backup, or the data of a stopped server.
type RestoreSource struct {
	Name string    // for messages
	Time time.Time // of the last write

	tree      *tree.Tree
	registry  Stored
	apiTokens []string
	schedules []string
	entries   []tree.Record          // below auditPath
	watched   map[string]tree.Record // the znodes of credentials, keys and secrets, by path
}

// NewRestoreSource reads the credentials in a tree. The error is [enroll.ErrNotManaged] for a cluster that was set up manually.
func NewRestoreSource(name string, t *tree.Tree, lastWrite time.Time) (*RestoreSource, error) {
	s := &RestoreSource{Name: name, Time: lastWrite, tree: t, watched: make(map[string]tree.Record)}
	znodes := make(map[string][]byte)
	for r := range t.Records() {
		if isRevocable(r.Path) {
			s.watched[r.Path] = r
		}
		if isBelow(r.Path, Path) {
			znodes[r.Path] = r.Data
		}
		switch path.Dir(r.Path) {
		case task.TokensPath:
			s.apiTokens = append(s.apiTokens, path.Base(r.Path))
		case task.SchedulesPath:
			s.schedules = append(s.schedules, path.Base(r.Path))
		case auditPath:
			s.entries = append(s.entries, r)
		}
	}
	slices.Sort(s.apiTokens)
	slices.Sort(s.schedules)
	var err error
	s.registry, err = ParseStored(znodes)
	return s, err
}

func isBelow(znode string, roots ...string) bool {
	return slices.ContainsFunc(roots, func(root string) bool {
		rest, ok := strings.CutPrefix(znode, root)
		return ok && (rest == "" || rest[0] == '/')
	})
}

// A RestorePlan states where each part of the restored cluster comes from.
type RestorePlan struct {
	Tasks       *RestoreSource
	Credentials *RestoreSource

	// Cluster has the settings of Credentials, and the newest known authority.
	Cluster Cluster

	// Servers lists the earlier servers that any source names. They must all be stopped.
	Servers []Member

	isAuthorityKnown bool // the authority was compared with the host's own authority

	later   []tree.Record // the audit entries that only Credentials has
	stopped stoppedWork
}

// NewRestorePlan plans a restore. The backup is nil to recover the host's own data, and own is nil if that data is lost.
// The granted cluster is the host's last grant, or nil on an empty host.
func NewRestorePlan(backup, own *RestoreSource, granted *Cluster) (*RestorePlan, error) {
	p := &RestorePlan{Tasks: backup, Credentials: backup, isAuthorityKnown: own != nil || granted != nil}
	if backup == nil {
		p.Tasks, p.Credentials = own, own
	} else if own != nil && !own.Time.Before(backup.Time) {
		p.Credentials, p.later = own, laterEntries(backup, own)
		p.stopped = findStoppedWork(backup, own, p.later)
	}
	p.Cluster = p.Credentials.registry.Cluster
	var known []Cluster
	for _, s := range []*RestoreSource{p.Credentials, own, backup} {
		if s != nil {
			known = append(known, s.registry.Cluster)
		}
	}
	if granted != nil {
		known = append(known, *granted)
	}
	servers := make(map[string]Member)
	for _, c := range known {
		if !c.IsSameCluster(p.Cluster) {
			return nil, ErrOtherCluster
		}
		if c.Supersedes(p.Cluster) {
			p.Cluster.Authority = c.Authority
		}
		p.Cluster.LastID = max(p.Cluster.LastID, c.LastID)
		for _, m := range c.Members {
			servers[m.Name+" "+m.Address] = m
		}
	}
	for _, key := range slices.Sorted(maps.Keys(servers)) {
		p.Servers = append(p.Servers, servers[key])
	}
	return p, nil
}

// Tree returns the znodes of the restored cluster. Its argument is the tree of the plan's tasks, which the caller may have edited.
func (p *RestorePlan) Tree(tasks *tree.Tree, zxid int64) (*tree.Tree, error) {
	if p.Credentials == p.Tasks {
		return tasks, nil
	}
	newest := slices.Concat(credentialPaths, p.replacedKeys())
	records := without(tasks, newest...)
	for r := range p.Credentials.tree.Records() {
		if isBelow(r.Path, newest...) && r.Mode != tree.Ephemeral {
			records = append(records, r)
		}
	}
	records = slices.DeleteFunc(p.appendEntries(records), func(r tree.Record) bool { return p.stopped.deletes(r.Path) })
	return tree.Load(zxid, slices.Values(records))
}

// DrillTree returns a copy of a tree whose master sends no webhooks.
func DrillTree(t *tree.Tree, zxid int64) (*tree.Tree, error) {
	return tree.Load(zxid, slices.Values(without(t, records.WebhooksPath)))
}

func without(t *tree.Tree, roots ...string) (records []tree.Record) {
	for r := range t.Records() {
		if !isBelow(r.Path, roots...) {
			records = append(records, r)
		}
	}
	return records
}

// A RestoreEffect is one line in the description of a plan.
type RestoreEffect struct{ Subject, Text string }

// Effects describes what happens if the given host becomes the only server.
func (p *RestorePlan) Effects(name, address string) (effects []RestoreEffect) {
	add := func(subject, format string, args ...any) {
		effects = append(effects, RestoreEffect{subject, fmt.Sprintf(format, args...)})
	}
	list := func(subject, text string, names []string) {
		if len(names) > 0 {
			add(subject, "%s: %s", text, strings.Join(names, ", "))
		}
	}
	kept, before := p.Credentials.names(p.Cluster), p.Tasks.names(p.Tasks.registry.Cluster)
	asOf := p.Credentials.Time.Local().Format(time.DateTime)

	add("tasks", "from %s, as of %s; later tasks are lost, and unfinished tasks run again once their queues are resumed", p.Tasks.Name, p.Tasks.Time.Local().Format(time.DateTime))
	add("credentials", "from %s, as of %s; revocations and removals up to that time are kept, and any later ones are undone", p.Credentials.Name, asOf)
	switch {
	case !p.isAuthorityKnown:
		add("authority", `from the backup; if you ran "mw cluster rotate" after %s, the revoked CA is valid again: `+
			"rotate again, and join all hosts again", asOf)
	case p.Cluster.Authority != p.Tasks.registry.Authority:
		add("authority", "the current CA is kept; the backup's CA was replaced, and is not restored")
	default:
		add("authority", "the current CA is kept")
	}

	add("servers", "%s at %s becomes the only server", name, address)
	var removed []string
	isAddressKnown := false
	for _, m := range p.Servers {
		if m.Name != name && !slices.Contains(removed, m.Name) {
			removed = append(removed, m.Name)
		}
	}
	for _, m := range p.Cluster.Members {
		isAddressKnown = isAddressKnown || m.Address == address
	}
	list("servers", "removed, and must join again", removed)

	workers := slices.DeleteFunc(slices.Clone(kept.workers), func(worker string) bool { return worker == name })
	if isAddressKnown {
		list("workers", "reconnect automatically", workers)
	} else {
		list("workers", `must repeat "mw cluster join" with --server `+address, workers)
		add("users", "must log in again, because the API has a new address")
	}
	list("workers", "in the backup, but stay removed", missing(before.workers, kept.workers))
	add("workers", "any that joined after %s keep their credentials, but must join again to renew them", asOf)
	list("API tokens", `valid, including sign-ins; to revoke one, run "mw token revoke"`, kept.apiTokens)
	list("API tokens", "in the backup, but stay revoked", missing(before.apiTokens, kept.apiTokens))
	list("join tokens", `valid; to revoke one, run "mw cluster token revoke"`, kept.joinTokens)
	list("join tokens", "in the backup, but stay revoked", missing(before.joinTokens, kept.joinTokens))
	list("credentials", "valid, although they were revoked before the backup; revoke them again", p.undoneRevocations())
	effects = append(effects, p.stopped.effects()...)
	list("schedules", "deleted after the backup, and run again", p.revivedSchedules())
	if p.Credentials == p.Tasks {
		add("stopped work", `runs again if it was stopped after %s; before you resume the queues, repeat "mw token revoke --stop-work" and "mw owner rm"`, asOf)
		add("secrets", "as of %s; repeat any later change of a secret, the seal key, the environment keys or the account mode", asOf)
	}
	add("settings", "as of %s; repeat any later change of a limit, a drain, a webhook rule, or a pause of a queue or schedule",
		p.Tasks.Time.Local().Format(time.DateTime))
	list("secrets", "changed or deleted after the backup, and return to their earlier values", p.changedSecrets())
	list("keys", "stay replaced, so the restored tasks and schedules that depend on them must be submitted again", p.replacedKeys())
	return effects
}

type names struct{ workers, apiTokens, joinTokens []string }

// names returns what the source admits under the given cluster's authority.
func (s *RestoreSource) names(c Cluster) names {
	n := names{apiTokens: s.apiTokens}
	for _, h := range s.registry.Hosts {
		if h.Role == Worker && !h.Temporary {
			n.workers = append(n.workers, h.Name)
		}
	}
	for _, t := range s.registry.Tokens(c) {
		if !t.Expired(s.Time) {
			n.joinTokens = append(n.joinTokens, fmt.Sprintf("%s (%s)", t.ID, t.Role))
		}
	}
	return n
}

// missing returns the names of all that some lacks.
func missing(all, some []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool { return slices.Contains(some, name) })
}
