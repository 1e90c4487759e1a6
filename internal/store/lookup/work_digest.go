package lookup

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/security/seal"
	"github.com/mwqueue/mw/internal/store/taskstore"
	"github.com/mwqueue/mw/task"
)

// WorkOf returns a spec without its dependencies and derived fields. A step with its own key is compared in this form.
func WorkOf(s task.Spec) task.Spec {
	if s.StepOf, s.Step = "", ""; s.Source(task.EachItem) != "" {
		s.Array = nil
	}
	s.After, s.HeldWith, s.Requires, s.Owner, s.Key = nil, "", nil, "", caller.UnscopedKey(s.Key)
	s = seal.Remove(s).WithoutFileMetadata()
	s.Parent, s.Ancestors, s.Depth, s.DirID, s.Behind, s.BehindOlder = "", "", 0, "", "", false
	s.Labels = records.WithoutTrace(s.Labels)
	if s.ItemFormat == "lines" { // Release 1.6.0 has stored it for a fan-out without a format.
		s.ItemFormat = ""
	}
	s.Uploads = nil
	s.Teardown = nil // A step from version 1.2.0 has none.
	if s.Version >= 2 {
		s.ScheduledAt, s.IfMet = time.Time{}, false
	}
	if s.DelayAfter > 0 {
		s.At = time.Time{}
	}
	if s.Array != nil {
		shape := *s.Array
		shape.Digest, shape.Chosen = "", false
		s.Array = &shape
	}
	return s
}

// DigestWork returns a hash of [WorkOf] and of an array's values, for a [taskstore.KeyRecord].
func DigestWork(s task.Spec) string {
	work := WorkOf(s)
	data := work.Encode()
	if work.Array != nil {
		data = append(data, s.Array.Digest...)
	}
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:taskstore.DigestBytes])
}
