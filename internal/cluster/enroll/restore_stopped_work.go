package enroll

import (
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/records/secret"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/tree"
)

// stoppedWork is the part of a backup that "mw token revoke --stop-work" and "mw owner rm" have stopped since. The
// restore removes it from the data, so that no master can start it.
type stoppedWork struct {
	tokens map[string]string // the names of the tokens, by ID
	owners map[string]bool

	schedules []string         // sorted
	tasks     map[task.ID]bool // see [RestorePlan.StopTasks]
	causes    map[string]bool  // describes each token and owner that has such work
}

// findStoppedWork returns the work in the backup that the newer source has an order to stop.
func findStoppedWork(backup, newer *RestoreSource, later []tree.Record) stoppedWork {
	w := stoppedWork{
		tokens: stoppedTokens(newer.tree), owners: removedOwners(later),
		tasks: make(map[task.ID]bool), causes: make(map[string]bool),
	}
	for r := range backup.tree.Records() {
		if path.Dir(r.Path) != task.SchedulesPath {
			continue
		}
		schedule, _ := task.ParseSchedule(r.Data) // An invalid schedule never runs.
		if cause := w.causeOf([]byte(schedule.Spec)); cause != "" {
			w.schedules, w.causes[cause] = append(w.schedules, path.Base(r.Path)), true
		}
	}
	slices.Sort(w.schedules)
	return w
}

// StopTasks adds to the plan those of the backup's unfinished tasks that were stopped together with a token or an
// owner, and returns them. The caller must cancel them. The iterator yields encoded specs.
func (p *RestorePlan) StopTasks(unfinished iter.Seq2[task.ID, []byte]) map[task.ID]bool {
	w := p.stopped
	if len(w.tokens) == 0 && len(w.owners) == 0 {
		return nil
	}
	for id, spec := range unfinished {
		if cause := w.causeOf(spec); cause != "" {
			w.tasks[id], w.causes[cause] = true, true
		}
	}
	return w.tasks
}

// stoppedTokens returns the names of the tokens that were revoked together with their work, by ID.
func stoppedTokens(t *tree.Tree) map[string]string {
	names := make(map[string]string)
	for r := range t.Records() {
		if path.Dir(r.Path) != auth.RevokedPath {
			continue
		}
		var revocation struct {
			Name    string `json:"name"`
			Stopped bool   `json:"stopped"`
		}
		if json.Unmarshal(r.Data, &revocation) == nil && revocation.Stopped {
			names[path.Base(r.Path)] = revocation.Name
		}
	}
	return names
}

// causeOf names the token or the owner because of which a spec must not run. It returns "" if the spec may run.
func (w stoppedWork) causeOf(data []byte) string {
	spec, _ := task.ParseSpec(data) // An invalid spec never runs.
	name, isStopped := w.tokens[seal.TokenOf(spec.Seal).String()]
	switch {
	case spec.Control != "":
		return ""
	case w.owners[spec.Owner]:
		return "the owner " + spec.Owner
	case isStopped:
		return "the token " + name
	}
	return ""
}

// deletes reports whether a znode is a stopped schedule or a removed owner's secret.
func (w stoppedWork) deletes(znode string) bool {
	if rest, ok := strings.CutPrefix(znode, secret.PrivatePath+"/"); ok {
		owner, _, _ := strings.Cut(rest, "/")
		return w.owners[owner]
	}
	return path.Dir(znode) == task.SchedulesPath && slices.Contains(w.schedules, path.Base(znode))
}

// effects describes the stopped work.
func (w stoppedWork) effects() (effects []RestoreEffect) {
	if len(w.owners) > 0 {
		names := strings.Join(slices.Sorted(maps.Keys(w.owners)), ", ")
		effects = append(effects, RestoreEffect{"owners", "removed after the backup, so their private secrets stay deleted: " + names})
	}
	if len(w.causes) > 0 {
		causes := strings.Join(slices.Sorted(maps.Keys(w.causes)), ", ")
		effects = append(effects, RestoreEffect{"stopped work", fmt.Sprintf("stays stopped for %s; tasks cancelled: %d", causes, len(w.tasks))})
	}
	if len(w.schedules) > 0 {
		effects = append(effects, RestoreEffect{"schedules", "in the backup, but stay deleted: " + strings.Join(w.schedules, ", ")})
	}
	return effects
}

// revivedSchedules returns the schedules that were deleted after the backup, but not together with a token or an owner.
func (p *RestorePlan) revivedSchedules() (names []string) {
	for _, name := range p.Tasks.schedules {
		if !slices.Contains(p.Credentials.schedules, name) && !slices.Contains(p.stopped.schedules, name) {
			names = append(names, name)
		}
	}
	return names
}
