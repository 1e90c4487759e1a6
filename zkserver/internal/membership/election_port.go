package membership

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A placeholder election port is a base plus the member number, because members on one host must not
// list the same port. The second base is for members whose peer port is in the range of the first.
const (
	placeholderBase      = 65100
	otherPlaceholderBase = 64100
)

// WithElectionPort returns m with a placeholder election port, if its Spec is a server line without an
// election port. mw never opens the port, but ZooKeeper's and Solr's parsers reject such a line.
func (m Member) WithElectionPort() Member {
	rest, ok := strings.CutPrefix(m.Spec, m.Address+":")
	if role, _, _ := strings.Cut(rest, ";"); !ok || role != "participant" && role != "observer" {
		return m
	}
	base := placeholderBase
	if port, _ := strconv.Atoi(m.Address[strings.LastIndexByte(m.Address, ':')+1:]); port >= base {
		base = otherPlaceholderBase
	}
	m.Spec = fmt.Sprintf("%s:%d:%s", m.Address, base+m.Number, rest)
	return m
}

// addElectionPorts returns the target of a change that adds the missing election ports, or nil.
// The change goes through the log, so members of every version store the same list.
//
// An edited list is based on a list version, which this change replaces. The change therefore waits
// until all members are up and have had time to report an edited list.
func (p *Planner) addElectionPorts(m *State, f Facts) []Server {
	if f.Now-p.since <= editedTicks {
		return nil
	}
	target, changed := listed(m.Servers), false
	for i, s := range target {
		list, reported := f.Lists[s.Number]
		isEdited := reported && f.Now-list.At <= editedTicks
		isDown := s.Present() && s.RaftID != p.ID.RaftID && !f.active(s.RaftID)
		if isEdited || isDown {
			return nil
		}
		target[i].Spec = s.Member().WithElectionPort().Spec
		changed = changed || target[i].Spec != s.Spec
	}
	if !changed {
		return nil
	}
	return target
}

// onlyGainedElectionPorts reports whether addElectionPorts explains the change of a list. Such a change
// does not make a configuration file outdated.
func onlyGainedElectionPorts(before, after []Member) bool {
	return !slices.Equal(before, after) &&
		slices.EqualFunc(before, after, func(a, b Member) bool { return a.WithElectionPort() == b })
}
