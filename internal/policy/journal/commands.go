package journal

import (
	"context"
	"strings"
)

// This file pairs the steps of a script with their entries. The Python package has the same rules in matching.py.

const commandDigestLength = 8

// Digest returns the value of [Entry].Command for a command line. If [Run].Portable changes the line, the digest of
// that form is appended.
func (r *Run) Digest(line []byte) string {
	if r.Mask != nil {
		line = r.Mask(line)
	}
	exact := string(line)
	digest := Hash(exact)[:commandDigestLength]
	if r.Portable == nil {
		return digest
	}
	if portable := r.Portable(exact); portable != exact {
		digest += Hash(portable)[:commandDigestLength]
	}
	return digest
}

// hasCommand reports whether an entry has recorded a command with this result of [Run.Digest].
func (e *Entry) hasCommand(digest string) bool {
	exact, portable := digest[:commandDigestLength], digest[len(digest)-commandDigestLength:]
	return strings.HasPrefix(e.Command, exact) || strings.HasSuffix(e.Command, portable)
}

// StartCommand begins a step of a script. Unless the entry is final, the caller runs the command, and passes its outcome
// to [Function.Settle]. The rule is [Strict] or [ByOrder].
//
// A step that is alone with its name takes its entry, whatever its command is. If its command has changed, a further
// step with that name fails the task, because the first step was then an item of a loop.
func (f *Function) StartCommand(ctx context.Context, name, digest string, rule Match) (Entry, error) {
	key, ok := f.run.takeCommand(name, digest, rule)
	if !ok {
		return Entry{}, f.Refuse(Key{Kind: Step, Name: name}, "several steps have this name, and an earlier attempt has "+
			"recorded another command, so a step would get another step's output; if the items have changed, restore them, "+
			`and run "mw resume"; in new tasks, put the item in the name, or pass --match-by-order if only the command varies`)
	}
	return f.startEffect(ctx, key)
}

// takeCommand is like count, but prefers the entry with the step's command. It reports false if the step is refused.
func (r *Run) takeCommand(name, digest string, rule Match) (Key, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, counter := &r.state, Step+":"+name
	if s.Ahead == nil {
		s.Ahead, s.Changed = map[string]bool{}, map[string]bool{}
	}
	key, ok := Key{Step, name, s.Counts[counter] + 1}, !s.Changed[name]
	if ok && rule != ByOrder {
		key, ok = r.findCommandLocked(key, digest)
	}
	if !ok {
		return key, false
	}
	s.Ahead[key.String()] = true
	for next := (Key{Step, name, s.Counts[counter] + 1}); s.Ahead[next.String()]; next.N++ {
		delete(s.Ahead, next.String())
		s.Counts[counter] = next.N
	}
	return key, true
}

// findCommandLocked returns the key of a step, given the first free key with its name.
func (r *Run) findCommandLocked(next Key, digest string) (Key, bool) {
	following := r.stored[next]
	if following != nil && (following.Command == "" || following.hasCommand(digest)) {
		return next, true
	}
	isShared := next.N > 1
	for i := range r.order {
		e := &r.order[i]
		if e.Kind != Step || e.Name != next.Name || e == following {
			continue
		}
		if e.hasCommand(digest) && !r.isReachedLocked(e) {
			return e.Key, true
		}
		isShared = true
	}
	switch {
	case following == nil:
		return next, true
	case !isShared:
		r.state.Changed[next.Name] = following.IsFinal()
		return next, true
	case following.IsFinal():
		return next, false
	}
	for r.stored[next] != nil || r.state.Ahead[next.String()] { // An unfinished step keeps its idempotency key.
		next.N++
	}
	return next, true
}
