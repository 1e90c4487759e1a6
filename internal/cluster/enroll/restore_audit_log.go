package enroll

import (
	"cmp"
	"encoding/json"
	"fmt"
	"path"
	"slices"

	"github.com/mwqueue/mw/internal/security/audit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/zkserver/tree"
)

// auditPath is the part of the audit log that records changes of credentials, owners and settings.
const auditPath = task.GroupsPath + "/.audit/settings"

// laterEntries returns the audit entries that the newer source has gained since the backup, oldest first.
func laterEntries(backup, newer *RestoreSource) (later []tree.Record) {
	isInBackup := make(map[string]bool)
	for _, r := range backup.entries {
		isInBackup[string(r.Data)] = true // Each entry has a random ID.
	}
	for _, r := range newer.entries {
		if r.Ctime >= backup.Time.UnixMilli() && !isInBackup[string(r.Data)] {
			later = append(later, r)
		}
	}
	slices.SortFunc(later, func(a, b tree.Record) int { return cmp.Compare(a.Czxid, b.Czxid) })
	return later
}

// removedOwners returns the owners whose removal is among the audit entries.
func removedOwners(entries []tree.Record) map[string]bool {
	owners := make(map[string]bool)
	for _, r := range entries {
		var e audit.Entry
		if json.Unmarshal(r.Data, &e) == nil && e.Action == "owner rm" {
			owners[e.Target] = true
		}
	}
	return owners
}

// appendEntries adds the plan's later audit entries to the log among the records. They get new sequence numbers,
// because the newer source may itself have been restored, and then uses the backup's numbers for other entries.
func (p *RestorePlan) appendEntries(records []tree.Record) []tree.Record {
	if len(p.later) == 0 {
		return records
	}
	for r := range p.Credentials.tree.Records() {
		if r.Path == "/" || !isBelow(auditPath, r.Path) {
			continue
		}
		if _, err := p.Tasks.tree.Exists(r.Path); err != nil { // The backup has no log yet.
			records = append(records, r)
		}
	}
	log := slices.IndexFunc(records, func(r tree.Record) bool { return r.Path == auditPath })
	for _, r := range p.later {
		r.Path = path.Join(auditPath, fmt.Sprintf("entry-%010d", records[log].Creates))
		records[log].Creates++
		records = append(records, r)
	}
	return records
}
