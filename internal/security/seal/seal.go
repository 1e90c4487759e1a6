// Package seal proves that a task was submitted by its owner, records removed owners, and encrypts a task's environment.
//
// Any client that can write to ZooKeeper can put any owner into a spec. When a master accepts a
// task from a token's user, it therefore adds a seal: an HMAC over the owner and all fields that
// affect the task's execution. Only masters and workers can read the [Key]. A worker verifies the
// seal before it reads the owner's secrets or switches to the owner's Unix account.
//
// A seal does not cover when and where a task runs, so retries and scheduled tasks inherit the seal
// without the key. For the same reason, a seal does not prevent a client with direct access from
// running an exact copy of a task again.
//
// # Format
//
// A seal has three parts, separated by dots, in unpadded URL-safe base64. Trailing dots are omitted.
// Each hash is the first 16 bytes of an HMAC-SHA256 or of a SHA-256.
//
//	1  the HMAC of the covered fields and of part 3
//	2  the HMAC of part 1 and the dependencies, whose results are an input of the task
//	3  the hash of each block of an array's values, followed by the submitter's [TokenID], if any
package seal

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"hash"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/mwqueue/mw/task"
)

// A Key is a cluster's key for seals. An empty Key verifies nothing.
type Key []byte

// The errors of [Key.Verify].
var (
	ErrUnsealed = errors.New("the task has no verified owner, because it was not submitted with a token")
	ErrInvalid  = errors.New("the task's owner cannot be verified, because the task or the cluster's seal key changed after the submit; submit the task again with a token")
)

const hashSize = 16

var encoding = base64.RawURLEncoding

// Seal returns a copy of the spec in which the task and its hooks are sealed for spec.Owner. The
// values parameter holds the blocks of an array's values.
func (k Key) Seal(spec task.Spec, values [][]byte, submitter TokenID) task.Spec {
	var sums []byte
	for _, block := range values {
		sum := sha256.Sum256(block)
		sums = append(sums, sum[:hashSize]...)
	}
	spec.Seal = k.sealOf(spec, joinValues(sums, submitter))
	if spec.OnSuccess == nil && spec.OnFailure == nil {
		return spec
	}
	return sealHooks(spec, func(hook task.Spec) string { return k.sealOf(hook, joinValues(nil, submitter)) })
}

// sealHooks returns a copy of the spec whose hooks have the seals that the given function computes.
func sealHooks(spec task.Spec, sealOf func(task.Spec) string) task.Spec {
	for status, hook := range map[task.Status]**task.Spec{task.StatusDone: &spec.OnSuccess, task.StatusFailed: &spec.OnFailure} {
		if *hook == nil {
			continue
		}
		// Seal the task that the hook will become. Any ID will do, because seals do not cover it.
		future, _ := task.ParseSpec(spec.Hook(task.Seq(0).TaskID(), status, 0, task.Attempt{}))
		*hook = new(**hook)
		(*hook).Seal = sealOf(future)
	}
	return spec
}

// SealSchedule returns a copy of a valid schedule whose tasks are sealed for the owner.
func (k Key) SealSchedule(name string, s task.Schedule, owner string, submitter TokenID) task.Schedule {
	spec, _ := task.ParseSpec([]byte(s.Spec))
	future, _ := task.ParseSpec(s.TaskOf(name))
	future.Owner = owner
	future = k.Seal(future, nil, submitter)
	spec.Owner, spec.Seal, spec.OnSuccess, spec.OnFailure = owner, future.Seal, future.OnSuccess, future.OnFailure
	s.Spec = task.Inline(spec.Encode())
	return s
}

// Verify returns nil if spec.Owner has submitted the task. For an array, the caller must also call
// [CoversValues] for each block that it uses.
func (k Key) Verify(spec task.Spec) error {
	if spec.Seal == "" {
		return ErrUnsealed
	}
	body, after, values := split(spec.Seal)
	if len(k) == 0 || spec.Owner == "" {
		return ErrInvalid
	}
	wantBody, wantAfter, _ := split(k.sealOf(spec, values))
	// A retry may drop the dependencies. That gives the task no foreign input.
	if !hmac.Equal([]byte(body), []byte(wantBody)) || len(spec.After) > 0 && !hmac.Equal([]byte(after), []byte(wantAfter)) {
		return ErrInvalid
	}
	return nil
}

// Renew returns the retry of a task with a seal that covers the retry's new dependencies. It
// returns the retry unchanged unless the retry is otherwise a copy of a verified original.
func (k Key) Renew(retry, original task.Spec) task.Spec {
	restored := retry
	if restored.After = original.After; retry.AwaitsItems() { // the retry fans out again
		restored.Array = original.Array
	}
	if retry.Seal == original.Seal && k.Verify(original) == nil && k.Verify(restored) == nil {
		_, _, values := split(retry.Seal)
		if retry.AwaitsItems() {
			values = joinValues(nil, TokenOf(retry.Seal))
		}
		retry.Seal = k.sealOf(retry, values)
	}
	return retry
}

// Amend returns a changed copy of a task, with new seals in place of the original's valid seals. The caller
// must have authorized the change.
func (k Key) Amend(changed, original task.Spec) task.Spec {
	if k.Verify(original) != nil {
		return changed
	}
	verifies := func(status task.Status) bool {
		hook, _ := task.ParseSpec(original.Hook(task.Seq(0).TaskID(), status, 0, task.Attempt{}))
		return k.Verify(hook) == nil
	}
	sealed := k.Seal(changed, nil, TokenOf(original.Seal))
	if changed.Seal = sealed.Seal; verifies(task.StatusDone) {
		changed.OnSuccess = sealed.OnSuccess
	}
	if verifies(task.StatusFailed) {
		changed.OnFailure = sealed.OnFailure
	}
	return changed
}

// Reseal returns a changed copy of a task with a new seal, if the original's seal is valid. The copy must have the original's
// array values, and its hooks keep their seals. The caller must have authorized the change.
func (k Key) Reseal(changed, original task.Spec) task.Spec {
	if k.Verify(original) == nil {
		_, _, values := split(original.Seal)
		changed.Seal = k.sealOf(changed, values)
	}
	return changed
}

// SealFanOut seals the array that a fan-out has become, if the fan-out's own seal is valid. The hooks
// keep their seals, because a task's seal does not vouch for its hooks.
func (k Key) SealFanOut(fanOut, array task.Spec, values [][]byte) task.Spec {
	if k.Verify(fanOut) == nil {
		array.Seal = k.Seal(array, values, TokenOf(fanOut.Seal)).Seal
	}
	return array
}

// CoversValues reports whether a verified seal covers a block of array values with the given SHA-256.
func CoversValues(seal string, block int, sum [sha256.Size]byte) bool {
	sums, _ := splitValues(seal)
	return block*hashSize < len(sums) && bytes.HasPrefix(sums[block*hashSize:], sum[:hashSize])
}

func split(seal string) (body, after, values string) {
	body, rest, _ := strings.Cut(seal, ".")
	after, values, _ = strings.Cut(rest, ".")
	return body, after, values
}

func (k Key) sealOf(spec task.Spec, values string) string {
	body, after := k.mac("task", Covered(spec).Encode(), values), ""
	if len(spec.After) > 0 {
		after = k.mac("after", task.Spec{After: spec.After}.Encode(), body)
	}
	return strings.TrimRight(body+"."+after+"."+values, ".")
}

// mac authenticates a JSON object and a suffix. The end of the object separates the two.
func (k Key) mac(purpose string, object []byte, suffix string) string {
	h, _ := macPool.Get().(*keyedHash)
	if h == nil || !hmac.Equal(h.key, k) {
		h = &keyedHash{key: slices.Clone(k), Hash: hmac.New(sha256.New, k)}
	}
	defer macPool.Put(h)
	h.Reset()
	h.Write([]byte(purpose))
	h.Write(object)
	h.Write([]byte(suffix))
	return encoding.EncodeToString(h.Sum(nil)[:hashSize])
}

// macPool holds *keyedHash values. A task takes three MACs, and setting up a hash costs as much as using it.
var macPool sync.Pool

type keyedHash struct {
	key Key
	hash.Hash
}

// Covered clears the fields that the first part of a seal does not cover. A new field of the spec
// is covered unless the option table marks it as unsealed.
func Covered(s task.Spec) task.Spec {
	clearUnsealed(&s) // Hooks have their own seals.
	if s.Array != nil {
		shape := *s.Array
		shape.Together, shape.MaxFails, shape.Chosen, shape.Digest = 0, 0, false, ""
		s.Array = &shape
	}
	if s.HookOf != "" {
		s = withoutEnding(s)
	}
	if s.Workflow != nil { // The seals of stored plans do not cover this field.
		w := *s.Workflow
		w.Plan, s.Workflow = slices.Clone(w.Plan), &w
		for i := range w.Plan {
			w.Plan[i].Spec.Teardown = nil
		}
	}
	return s
}

// withoutEnding removes the details that [task.Spec.Hook] adds when the hook's task ends. A detail
// that does not have the expected form stays, and so invalidates the seal.
func withoutEnding(hook task.Spec) task.Spec {
	if _, ok := hook.HookOf.Seq(); !ok {
		return hook
	}
	for _, prefix := range []string{"on-success of ", "on-failure of "} {
		if hook.Name == prefix+hook.HookOf.Short() {
			hook.Name = ""
		}
	}
	hook.Env = maps.Clone(hook.Env)
	maps.DeleteFunc(hook.Env, func(name, value string) bool {
		switch name {
		case "MW_ENDED_ID":
			return value == string(hook.HookOf)
		case "MW_ENDED_STATE":
			return strings.Trim(value, "abcdefghijklmnopqrstuvwxyz_-") == ""
		case "MW_ENDED_EXIT", "MW_ENDED_ATTEMPTS":
			return strings.Trim(value, "-0123456789") == ""
		}
		return false
	})
	hook.HookOf = task.IDPrefix
	return hook
}

// Remove returns a copy of the spec in which neither the task nor its hooks have a seal.
func Remove(spec task.Spec) task.Spec {
	spec.Seal = ""
	for _, hook := range []**task.Spec{&spec.OnSuccess, &spec.OnFailure} {
		if *hook != nil {
			*hook = new(Remove(**hook))
		}
	}
	return spec
}
