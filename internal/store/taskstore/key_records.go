package taskstore

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/policy/warning"
	"github.com/mwqueue/mw/internal/policy/workflow"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/internal/security/caller"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
)

// A KeyRecord is what remains of a task that has left the history before its idempotency key has expired. It answers a
// repeated submit. It has the sizes of the task's data, so that no reader mistakes deleted data for empty data.
//
// Records are stored by task number, so every load finds them. See docs/internals/znodes.md for their encoding.
type KeyRecord struct {
	Task   task.Seq
	Ended  time.Time // rounded up to seconds
	Status task.Status

	// These digests are in hex. They are empty for a retry, which has no key but stands for its original.
	KeyName string // the name of the key's znode
	Digest  string // the first half of [task.DigestSpec]
	Work    string // by which a workflow recognizes a step with its own key

	Spec     task.Spec // only the owner, the links to other tasks, and the fields that affect dependents
	Attempts int
	Last     task.Attempt // only the outcome, the sizes and a tiny result
}

var (
	// childKey matches the keys that mw's libraries derive from a parent, and the keys of such a workflow's steps.
	childKey = lazyregexp.New(`^([0-9a-f]{8}-[0-9a-f]{4}-5[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}|py-[0-9a-f]{32}(-\d+)+)(/|$)`)

	// formKey matches the keys with which the web UI repeats a request.
	formKey = lazyregexp.New(`^ui(-\d+){4}$`)
)

// NeedsKeyRecord reports whether a user has chosen the task's key, without a lifetime of its own.
func NeedsKeyRecord(spec *task.Spec) bool {
	if spec.Unique || spec.KeyFor > 0 || !task.HasKeyNode(spec.Key) || caller.IsCallKey(spec.Key) {
		return false
	}
	return !HasChildKey(spec) && !formKey().MatchString(caller.UnscopedKey(spec.Key))
}

// HasChildKey reports whether mw has derived the task's key from its parent.
func HasChildKey(spec *task.Spec) bool {
	return (spec.Parent != "" || spec.StepOf != "") && IsDerivedKey(spec.Key)
}

// IsDerivedKey reports whether a key has the form that mw derives for the children and the messages of a running task.
func IsDerivedKey(key string) bool { return childKey().MatchString(caller.UnscopedKey(key)) }

// DigestBytes is the length of a record's digests. A digest is compared only among submits with the same key.
const DigestBytes = 8

// maxManifest keeps a block of records far below the size limit of a znode.
const maxManifest = 1 << 10

// maxResult has room for "null", so that a wait for a function without a result still succeeds.
const maxResult = 4

// NewKeyRecord returns the record of a finished task, without its key. The snapshot needs the last attempt.
func NewKeyRecord(t *Snapshot) KeyRecord {
	s, a := &t.Spec, t.Last().Attempt
	r := KeyRecord{Ended: t.Ended.Add(time.Second - 1).Truncate(time.Second), Status: t.Status, Attempts: t.LastNumber}
	r.Task, _ = t.ID.Seq()
	r.Spec = task.Spec{
		Owner: s.Owner, Version: s.Version, StepOf: s.StepOf, Step: s.Step, AllowFailure: s.AllowFailure,
		RetryOf: s.RetryOf, RetryRoot: s.RetryRoot, RetryPartial: s.RetryPartial, RetryRemaining: s.RetryRemaining, RetryFresh: s.RetryFresh,
	}
	r.Last = task.Attempt{
		Outcome: a.Outcome, Exit: a.Exit, StdoutBytes: a.StdoutBytes, StderrBytes: a.StderrBytes,
		ResultBytes: max(a.ResultBytes, len(a.Result)), NoResult: a.NoResult, Files: a.Files,
	}
	if size := len(a.Result); size > 0 && size <= maxResult && size == r.Last.ResultBytes {
		r.Last.Result, r.Last.ResultBytes = a.Result, 0
	}
	if a.Artifacts.Passed != "" || warning.LostFiles(a) != "" {
		r.Last.Files = max(1, a.Files)
	}
	if len(a.Elements) > 0 {
		counts := array.ParseCounts(a.Elements)
		counts.Deaths = nil
		r.Last.Elements = counts.Encode()
	}
	if s.Workflow != nil {
		r.Spec.Workflow = new(task.Workflow)
	}
	if manifest := workflow.WithoutIndex(t.Manifest); len(manifest) <= maxManifest {
		r.Last.Steps = manifest
	} else {
		r.Last.ResultBytes = len(manifest)
	}
	return r
}

// SetKey adds the task's idempotency key to its record. The digest is the one in the key's znode.
//
// The record's digest omits the labels, because a submit hook can change them in a repeat, and the record has no room
// for the first values. If the digest cannot be computed again, the record keeps the trace, which the digest covers.
func (r *KeyRecord) SetKey(t *Snapshot, digest string) {
	if spec := t.Spec; len(spec.Labels) > 0 {
		if !t.SpecGone && spec.Edited == nil && task.DigestSpec(spec.Encode()) == digest {
			spec.Labels = nil
			digest = task.DigestSpec(spec.Encode())
		} else {
			r.Spec.Labels = records.WithTraceOf(nil, spec.Labels)
		}
	}
	r.KeyName, r.Digest = task.KeyPath(t.Spec.Key)[len(task.KeysPath+"/"):], digest[:min(len(digest), 2*DigestBytes)]
}

// snapshot returns the record as an archived task without a definition.
func (r *KeyRecord) snapshot() Snapshot {
	t := Snapshot{
		ID: r.Task.TaskID(), Place: Archived, Spec: r.Spec, SpecGone: true, KeyRecord: r,
		Status: r.Status, Ended: r.Ended, LastNumber: r.Attempts, Manifest: r.Last.Steps,
	}
	last := r.Last
	if last.Files > 0 {
		last.Error = warning.FilesNotKept + ": the task has left the history"
	}
	if r.Attempts > 0 {
		t.Attempts = []Attempt{{Number: r.Attempts, Attempt: last}}
	}
	if len(last.Elements) > 0 {
		t.Counts = new(array.ParseCounts(last.Elements))
	}
	return t
}

// KeyRecordsPath returns the path of the records of history block n.
func KeyRecordsPath(n task.Seq) string {
	return records.KeyRecordsPath + "/" + strconv.FormatUint(uint64(n), 10)
}

// KeyRecords returns the records of those tasks that have one.
func KeyRecords(ctx context.Context, s *coordinator.Session, ids []task.ID) (found map[task.ID]*KeyRecord, _ error) {
	wanted := make(map[task.Seq][]task.Seq) // by history block
	for _, id := range ids {
		if n, ok := id.Seq(); ok {
			wanted[task.HistoryOf(n)] = append(wanted[task.HistoryOf(n)], n)
		}
	}
	found = make(map[task.ID]*KeyRecord)
	read := func(n task.Seq) coordinator.Read { return coordinator.ReadData(KeyRecordsPath(n)) }
	for blocks := range slices.Chunk(slices.Collect(maps.Keys(wanted)), BlocksPerBatch) {
		for i, got := range readEach(ctx, s, blocks, read) {
			if err := ignoreMissing(got.Err); err != nil {
				return nil, err
			}
			for _, r := range ParseKeyRecords(blocks[i], got.Bytes) {
				if slices.Contains(wanted[blocks[i]], r.Task) {
					found[r.Task.TaskID()] = &r
				}
			}
		}
	}
	return found, nil
}

// fillKeyRecords replaces the snapshots of the tasks that have left the history, but have a record. A master writes
// the record before it deletes the task.
func fillKeyRecords(ctx context.Context, s *coordinator.Session, all []Snapshot) error {
	var gone []task.ID
	for i := range all {
		if all[i].Place == Gone {
			gone = append(gone, all[i].ID)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	found, err := KeyRecords(ctx, s, gone)
	for i := range all {
		if r := found[all[i].ID]; r != nil && all[i].Place == Gone {
			all[i] = r.snapshot()
		}
	}
	return err
}
