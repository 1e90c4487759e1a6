package journal

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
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

	// Name, if set, identifies a submit whatever its arguments are. Submits that share a name need the same arguments in
	// every replay.
	Name string
}

// An entry's name has the subject, the call's name if it has one, a mark, and up to three digests of the arguments.
// A call has the entry's arguments if any digest is equal.
//
//	exact        of [Call].Arguments
//	significant  of [Call].Significant without the caller's ID; omitted if it equals the next digest
//	portable     of [Call].Arguments without the caller's ID, which changes with a resume
//
// Release 1.3 writes and compares only the first and the last digest.
const (
	digestLength = 12
	nameMark     = " name="
	argsMark     = " args="
	keyMark      = " key="
	maxSubject   = MaxName - len(argsMark) - 2*digestLength // including the call's name
)

// A signature is the form of a [Call] in an entry's name.
type signature struct {
	kind, subject, name          string
	hasKey                       bool
	exact, significant, portable string
}

func signatureOf(c Call, ownID string) signature {
	withoutID := func(text string) string { return Hash(strings.ReplaceAll(text, ownID, "self"))[:digestLength] }
	s := signature{
		kind: c.Kind, subject: c.Subject, name: c.Name, hasKey: c.HasKey,
		exact: Hash(c.Arguments)[:digestLength], significant: withoutID(c.Significant), portable: withoutID(c.Arguments),
	}
	if len(s.subject) > maxSubject {
		s.subject = Hash(s.subject)
	}
	if s.name != "" && len(s.subject+nameMark+s.name) > maxSubject {
		s.name = Hash(s.name)[:digestLength]
	}
	return s
}

func (s signature) entryName() string {
	name, mark := s.subject, argsMark
	if s.name != "" {
		name += nameMark + s.name
	}
	if s.hasKey {
		mark = keyMark
	}
	name += mark + s.exact + s.significant
	if s.portable != s.significant && len(name)+digestLength <= MaxName {
		name += s.portable
	}
	return name
}

// A recordedCall is a loaded submit or send.
type recordedCall struct {
	*Entry
	subject, name, digests string
	hasKey                 bool
}

func parseCall(e *Entry) (c recordedCall, ok bool) {
	end := strings.LastIndexByte(e.Name, ' ')
	if !e.IsAnnounced() || end < 0 {
		return c, false
	}
	c = recordedCall{Entry: e, subject: e.Name[:end], hasKey: strings.HasPrefix(e.Name[end:], keyMark)}
	_, c.digests, _ = strings.Cut(e.Name[end:], "=")
	if e.Kind == Child {
		c.subject, c.name, _ = strings.Cut(c.subject, nameMark)
	}
	return c, true
}

func (c recordedCall) hasArgumentsOf(s signature) bool {
	return strings.HasPrefix(c.digests, s.exact) || strings.HasSuffix(c.digests, s.portable) ||
		strings.Contains(c.digests, s.significant)
}

// A callMatcher pairs submits and sends with their entries. The lock of its run protects it.
type callMatcher struct {
	run       *Run
	bySubject map[Key][]recordedCall    // oldest first
	byName    map[string][]recordedCall // oldest first
	called    map[string]bool           // the names of this attempt's calls
	changed   map[string]bool           // the names of the calls that have got an entry with other arguments
}

func newCallMatcher(r *Run) *callMatcher {
	m := &callMatcher{
		run: r, bySubject: map[Key][]recordedCall{}, byName: map[string][]recordedCall{},
		called: map[string]bool{}, changed: map[string]bool{},
	}
	for i := range r.order {
		c, ok := parseCall(&r.order[i])
		if !ok {
			continue
		}
		group := Key{Kind: c.Kind, Name: c.subject}
		m.bySubject[group] = append(m.bySubject[group], c)
		if c.name != "" {
			m.byName[c.name] = append(m.byName[c.name], c)
		}
	}
	return m
}

// Name returns the name under which [Function.Do] finds or stores the entry of a submit or a send.
func (f *Function) Name(c Call, rule Match, ownID string) (string, error) {
	f.run.mu.Lock()
	if f.matcher == nil {
		f.matcher = newCallMatcher(f.run)
	}
	name, problem := f.matcher.match(signatureOf(c, ownID), rule)
	f.run.mu.Unlock()
	if problem != "" {
		return "", f.Refuse(Key{Kind: c.Kind, Name: cmp.Or(c.Name, c.Subject)}, problem)
	}
	return name, nil
}

const sharedNameProblem = "several calls have this name, and an earlier attempt has recorded other arguments, so a call " +
	"would get another call's result; if the items have changed, use mw.MatchByArguments; if only their arguments have " +
	`changed, use mw.MatchByOrder; then run "mw resume"`

// match returns the name of a call's entry, or the reason why the call is refused.
func (m *callMatcher) match(s signature, rule Match) (name, problem string) {
	if m.changed[s.name] {
		return "", sharedNameProblem
	}
	own := slices.Collect(m.unreached(m.byName[s.name]))
	isAlone := len(own) == 1 && !m.called[s.name]
	m.called[s.name] = true

	var other *recordedCall // could be this call
	for c := range m.unreachedOf(s.kind, s.subject) {
		if s.name != "" && c.name != "" && c.name != s.name {
			continue
		}
		// A named call takes an entry without a name, because a deployment may have added the name.
		if rule == ByOrder || c.hasArgumentsOf(s) && (c.name == "" || s.name != "") {
			return c.Name, ""
		}
		if len(own) == 1 && c.Entry == own[0].Entry { // The later entries belong to other calls.
			break
		}
		if other == nil && !c.Rerun && !(s.hasKey && c.hasKey) {
			other = &c
		}
	}
	switch {
	case rule == ByArguments:
	case len(own) > 0 && (rule == ByOrder || own[0].hasArgumentsOf(s)): // The handler has changed.
		return own[0].Name, ""
	case isAlone:
		m.changed[s.name] = !own[0].Rerun
		return own[0].Name, ""
	case slices.ContainsFunc(own, func(c recordedCall) bool { return !c.Rerun }):
		return "", sharedNameProblem
	case other != nil:
		return "", otherCallProblem(s, *other)
	}
	return s.entryName(), ""
}

func otherCallProblem(s signature, other recordedCall) string {
	problem := fmt.Sprintf("an earlier attempt has recorded %s instead: "+
		`if this is that call, use mw.MatchByOrder, which repeats no work, and run "mw resume"; `+
		"only for an additional or moved call, use mw.MatchByArguments, which runs it as new", other.Label())
	if s.kind == Child && s.name == "" && other.name == "" {
		problem += "; in new tasks, a child with the option mw.CallName can change its arguments"
	}
	return problem
}

// unreachedOf yields the unreached entries of a handler or a topic.
func (m *callMatcher) unreachedOf(kind, subject string) iter.Seq[recordedCall] {
	group := Key{Kind: kind, Name: subject}
	for len(m.bySubject[group]) > 0 && m.run.isReachedLocked(m.bySubject[group][0].Entry) {
		m.bySubject[group] = m.bySubject[group][1:]
	}
	return m.unreached(m.bySubject[group])
}

// unreached yields the entries that no call of this attempt has taken.
func (m *callMatcher) unreached(calls []recordedCall) iter.Seq[recordedCall] {
	return func(yield func(recordedCall) bool) {
		for _, c := range calls {
			if !m.run.isReachedLocked(c.Entry) && !yield(c) {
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
	return f.Do(f.live, Step, name, func(Key, int) Outcome { return o })
}
