package workflow

import (
	"encoding/binary"
	"encoding/json"
	"hash/crc32"

	"github.com/mwqueue/mw/task"
)

// MaxUnindexed is the number of steps up to which a [Manifest] has no index, because reading them all is cheap.
const MaxUnindexed = 100

const (
	nameHashBytes = 2
	anyName       = 0 // the hash of a task that is a candidate for every name
)

// nameHash is part of the stored format.
func nameHash(name string) uint16 {
	if name == "" {
		return anyName
	}
	return max(1, uint16(crc32.ChecksumIEEE([]byte(name))))
}

// WithNames returns m with an index of the given step names, in which all steps are open. A task without a step name
// is a candidate for every name, because its display name can be edited.
func (m Manifest) WithNames(names map[task.ID]string) Manifest {
	ids := m.IDs()
	m.Names, m.Open = make([]byte, 0, nameHashBytes*len(ids)), SetOf(ids)
	for _, id := range ids {
		m.Names = binary.BigEndian.AppendUint16(m.Names, nameHash(names[id]))
	}
	return m
}

// IsIndexed reports whether m has an index.
func (m Manifest) IsIndexed() bool { return len(m.Names) > 0 }

// Candidates returns the steps that may have the given name, oldest first. Without an index, it returns all steps.
func (m Manifest) Candidates(name string) (ids []task.ID) {
	numbers, want := m.numbers(), nameHash(name)
	if len(m.Names) != nameHashBytes*len(numbers) {
		return m.IDs()
	}
	for i, n := range numbers {
		if have := binary.BigEndian.Uint16(m.Names[nameHashBytes*i:]); have == want || have == anyName {
			ids = append(ids, n.TaskID())
		}
	}
	return ids
}

// OpenIDs returns the steps that may be unfinished, oldest first.
func (m Manifest) OpenIDs() []task.ID {
	if m.IsIndexed() {
		return IDsOf(m.Open)
	}
	return m.IDs()
}

// WithoutIndex removes the index from an encoded manifest, for views and for records that have little room.
func WithoutIndex(manifest json.RawMessage) json.RawMessage {
	if len(manifest) <= nameHashBytes*MaxUnindexed {
		return manifest
	}
	m, err := ParseManifest(manifest)
	if err != nil || !m.IsIndexed() {
		return manifest
	}
	m.Names, m.Open, m.Failed, m.Warned = nil, nil, nil, nil
	return m.Encode()
}
