package journal

import (
	"fmt"
	"iter"
	"strings"
)

// A Match is a rule that pairs a submit or a send with an entry.
type Match int

const (
	// Strict takes the entry with the call's arguments. Without one, it refuses the call while the replay has not reached
	// an entry of the same handler or topic. The call could be new, or that entry's call with other arguments.
	Strict Match = iota

	ByArguments // a call without an entry of its own is new
	ByOrder     // the call takes the next entry of its handler or topic
)

// IsAnnounced reports whether the call's entry is stored before its effect, so that a replay after a crash can match it.
func (k Key) IsAnnounced() bool { return k.Kind == Child || k.Kind == Send }

// A Call identifies a submit or a send. Its options are not part of its identity.
type Call struct {
	Kind      string
	Subject   string // the handler or the topic
	Arguments string // with the recipient, or the caller's idempotency key instead
	HasKey    bool

	// Significant is Arguments without the fields that have their default value. It stays the same when a deployment adds
	// or removes such a field.
	Significant string
}

// An entry's name has the subject, a mark and up to three digests of the arguments. A call matches if any is equal.
//
//	exact        of [Call].Arguments
//	significant  of [Call].Significant without the caller's ID; omitted if it equals the next digest
//	portable     of [Call].Arguments without the caller's ID, which changes with a resume
//
// Release 1.3 writes and compares only the first and the last digest.
const (
	digestLength = 12
	argsMark     = " args="
	keyMark      = " key="
)

// Name returns the name under which [Function.Do] finds or stores the entry of a submit or a send.
func (f *Function) Name(c Call, rule Match, ownID string) (string, error) {
	subject, mark := c.Subject, argsMark
	if len(subject)+len(argsMark)+2*digestLength > MaxName {
		subject = Hash(subject)
	}
	if c.HasKey {
		mark = keyMark
	}
	withoutID := func(text string) string { return Hash(strings.ReplaceAll(text, ownID, "self"))[:digestLength] }
	exact, significant, portable := Hash(c.Arguments)[:digestLength], withoutID(c.Significant), withoutID(c.Arguments)
	name := subject + mark + exact + significant
	if portable != significant && len(name)+digestLength <= MaxName {
		name += portable
	}
	var other *Entry
	for e := range f.unreached(c.Kind, subject) {
		switch {
		case rule == ByOrder, strings.HasPrefix(e.Name, subject+mark+exact), strings.HasSuffix(e.Name, portable),
			strings.Contains(e.Name[len(subject):], significant):
			return e.Name, nil
		case other == nil && !e.Rerun && (!c.HasKey || strings.HasPrefix(e.Name, subject+argsMark)):
			other = e
		}
	}
	if other == nil || rule == ByArguments {
		return name, nil
	}
	return "", f.Refuse(Key{Kind: c.Kind, Name: c.Subject}, fmt.Sprintf("an earlier attempt has recorded %s instead: "+
		`if this is that call, use mw.MatchByOrder, which repeats no work, and run "mw resume"; `+
		"only for an additional or moved call, use mw.MatchByArguments, which runs it as new", other.Label()))
}

// unreached yields the loaded entries of a handler or a topic that no call of this attempt has taken, oldest first.
func (f *Function) unreached(kind, subject string) iter.Seq[*Entry] {
	return func(yield func(*Entry) bool) {
		f.run.mu.Lock()
		defer f.run.mu.Unlock()
		if f.bySubject == nil {
			f.bySubject = make(map[Key][]*Entry)
			for i, e := range f.run.order {
				if end := strings.LastIndexByte(e.Name, ' '); e.IsAnnounced() && end >= 0 {
					group := Key{Kind: e.Kind, Name: e.Name[:end]}
					f.bySubject[group] = append(f.bySubject[group], &f.run.order[i])
				}
			}
		}
		group := Key{Kind: kind, Name: subject}
		for len(f.bySubject[group]) > 0 && f.run.isReachedLocked(f.bySubject[group][0]) {
			f.bySubject[group] = f.bySubject[group][1:]
		}
		for _, e := range f.bySubject[group] {
			if !f.run.isReachedLocked(e) && !yield(e) {
				return
			}
		}
	}
}

// Decode passes a received message to decode. It returns the entry that records a failure to decode it, or the zero Entry.
//
// The failure follows the rule for steps. If it runs again and the message still does not fit, the entry becomes done:
// the message is discarded, and the caller waits for the next message.
func (f *Function) Decode(message Key, decode func() Outcome) (Entry, error) {
	name := fmt.Sprintf("discard %s %.40s (%.8s)", message.Kind, message.Name, Hash(message.String()))
	earlier := f.run.stored[Key{Step, name, 1}]
	var o Outcome
	if earlier == nil || !earlier.IsFinal() {
		if o = decode(); !o.Failed {
			return Entry{}, nil
		}
	}
	isLast := func(k Key) bool { return f.run.order[len(f.run.order)-1].Key == k }
	switch loaded := f.run.stored[message]; {
	case earlier != nil && (earlier.IsFinal() || isLast(earlier.Key)): // Later entries mean that the message did fit once.
		o = Outcome{}
	case loaded != nil && loaded.Done && !isLast(message):
		return Entry{}, f.Refuse(message, `an earlier attempt has accepted the message, but its type has changed: `+
			`restore the type, and continue with "mw resume"`)
	}
	e, err := f.Do(f.live, Step, name, func(Key, int) Outcome { return o })
	f.TakeTurn(e.Key, func() bool { return false })
	return e, err
}
