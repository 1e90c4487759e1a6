package taskstore

import (
	"context"
	"maps"
	"slices"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// RestoreSpecs gives history records their whole specs back; see [records.DefinitionRef]. A record keeps its shortened
// spec if the history has no definition for it.
func RestoreSpecs(ctx context.Context, s *coordinator.Session, stored []task.Finished) error {
	var needed []records.DefinitionDigest
	for i := range stored {
		if ref := stored[i].Definition; ref != nil {
			needed = append(needed, ref.Spec...)
		}
	}
	if len(needed) == 0 {
		return nil
	}
	parts, err := readParts(ctx, s, needed)
	if err != nil {
		return err
	}
	for i := range stored {
		f := &stored[i]
		if f.Definition == nil {
			continue
		}
		if spec, ok := parts.JoinSpec(f.Definition); ok {
			f.Spec, f.SpecBytes = task.Inline(spec), 0
		}
	}
	return nil
}

// Restore converts history records to snapshots, and adds the selected parts of their definitions.
func Restore(ctx context.Context, s *coordinator.Session, stored []task.Finished, selected Parts) ([]Snapshot, error) {
	if err := RestoreSpecs(ctx, s, stored); err != nil {
		return nil, err
	}
	all, wanted := make([]Snapshot, len(stored)), make([]records.DefinitionRef, len(stored))
	var needed []records.DefinitionDigest
	for i, f := range stored {
		all[i] = FromHistory(f)
		if f.Definition != nil {
			wanted[i] = selected.of(&all[i], *f.Definition)
			needed = append(needed, wanted[i].Digests()...)
		}
	}
	parts, err := readParts(ctx, s, needed)
	if err != nil {
		return nil, err
	}
	for i := range all {
		all[i].addParts(wanted[i], parts)
	}
	return all, nil
}

// HasInterruptions reports whether a history record belongs to an array with interruptions, which [FromHistory] omits.
func HasInterruptions(f task.Finished) bool {
	return f.Definition != nil && f.Definition.Children[array.CountsName] != ""
}

// of returns the attempt and the children of a definition that p selects for the snapshot t.
func (p Parts) of(t *Snapshot, ref records.DefinitionRef) records.DefinitionRef {
	wanted := records.DefinitionRef{Elements: ref.Elements}
	if p.Attempts > 0 || p.Attempt == t.LastNumber || t.Spec.Workflow != nil {
		wanted.Attempt = ref.Attempt
	}
	wanted.Children = maps.Clone(ref.Children)
	maps.DeleteFunc(wanted.Children, func(name string, _ records.DefinitionDigest) bool {
		return name != array.CountsName && (p.Children == nil || !p.Children(name))
	})
	return wanted
}

// addParts adds the attempt and the children that ref lists.
func (t *Snapshot) addParts(ref records.DefinitionRef, parts records.DefinitionParts) {
	if data, found := parts[ref.Attempt]; found {
		last := task.ParseAttempt(data)
		t.Attempts, t.Manifest = []Attempt{{Number: t.LastNumber, Attempt: last}}, last.Steps
	}
	t.ElementsKept = ref.Elements && t.Spec.Array != nil
	for name, d := range ref.Children {
		data, found := parts[d]
		if name == array.CountsName {
			t.Interruptions = records.ParseInterruptions(data)
			continue
		}
		if !found {
			t.ElementsKept = false
			continue
		}
		if t.Children == nil {
			t.Children = make(map[string][]byte)
		}
		t.Children[name] = data
	}
}

// readParts reads each part once. It omits the parts that are missing, unreadable or damaged.
func readParts(ctx context.Context, s *coordinator.Session, needed []records.DefinitionDigest) (records.DefinitionParts, error) {
	needed = slices.DeleteFunc(needed, func(d records.DefinitionDigest) bool { return !d.IsValid() })
	if len(needed) == 0 {
		return nil, nil
	}
	slices.Sort(needed)
	needed = slices.Compact(needed)
	parts := make(records.DefinitionParts)
	read := func(d records.DefinitionDigest) coordinator.Read { return coordinator.ReadData(d.Path()) }
	for i, got := range readEach(ctx, s, needed, read) {
		if err := ignoreUnreadable(got.Err); err != nil {
			return nil, err
		}
		if content, ok := records.UnpackDefinition(needed[i], got.Bytes); ok {
			parts[needed[i]] = content
		}
	}
	return parts, nil
}
