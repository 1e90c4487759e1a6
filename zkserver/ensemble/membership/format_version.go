package membership

// During a rolling upgrade, two releases run in one ensemble, and no member may write a log entry
// or snapshot that another member cannot read. The format version is therefore replicated. It
// starts at FirstVersion, and the leader raises it once every server that receives the log supports
// a later version.

// FirstVersion is the format version of a new ensemble.
const FirstVersion = 1

// Version returns the ensemble's format version.
func (m *State) Version() uint8 { return max(m.Written, FirstVersion) }

// RaiseVersion raises the format version as of the entry at index. base is the State.Index that the
// proposal is based on. ok is false if the state has changed since then, or if version is not
// higher.
func (m *State) RaiseVersion(index, base uint64, version uint8) (next *State, ok bool) {
	if base != m.Index || version <= m.Version() {
		return m, false
	}
	raised := *m
	raised.Index, raised.Written = index, version
	return &raised, true
}

// SpokenByAll returns the latest format version that all servers support. The own parameter is the
// leader's version, and the spoken callback returns another server's version. Removed servers and
// absent servers are ignored. An absent server checks the ensemble's version when it joins.
func (m *State) SpokenByAll(leader uint64, own uint8, spoken func(number int) uint8) uint8 {
	for _, s := range m.Servers {
		if s.RaftID != 0 && s.RaftID != leader && s.Kind != Removed {
			own = min(own, spoken(s.Number))
		}
	}
	return own
}
