package tree

import (
	"hash/maphash"
	"iter"
)

// A table is a hash table with linear probing, for values whose keys are known elsewhere. Go's
// map would need a second copy of each key's string header, and room for twice as many: a
// fifth of the memory of a znode. The zero value is empty.
//
// Keys are hashed with a seed of this process, so that no client can choose names that
// collide.
type table[T any, K keysOf[T]] struct {
	keys   K        // the keys of the values
	hashes []uint32 // tags of the values in slots; 0 for an empty slot
	slots  []T
	used   int
}

// keysOf knows the keys of values.
type keysOf[T any] interface{ key(T) string }

// nodePaths are the keys of nodes.
type nodePaths struct{}

func (nodePaths) key(n *node) string { return n.path }

const leastSlots = 8

// seed is random, so that other processes have other hashes.
var seed = maphash.MakeSeed()

// tag is the part of a key's hash that a table keeps; it is never 0.
func tag(key string) uint32 { return max(1, uint32(maphash.String(seed, key))) }

func tagOfBytes(key []byte) uint32 { return max(1, uint32(maphash.Bytes(seed, key))) }

// home is the slot where the search for a tag begins. It works for any number of slots, so
// a table can grow by less than double.
func home(tag uint32, slots int) int { return int(uint64(tag) * uint64(slots) >> 32) }

func (t *table[T, K]) next(i int) int {
	if i++; i == len(t.slots) {
		return 0
	}
	return i
}

// find returns the slot of a key, or -1.
func (t *table[T, K]) find(key string) int {
	if t.used == 0 {
		return -1
	}
	want := tag(key)
	for i := home(want, len(t.slots)); t.hashes[i] != 0; i = t.next(i) {
		if t.hashes[i] == want && t.keys.key(t.slots[i]) == key {
			return i
		}
	}
	return -1
}

// get returns the value with the key, or the zero value.
func (t *table[T, K]) get(key string) (found T) {
	if i := t.find(key); i >= 0 {
		return t.slots[i]
	}
	return found
}

// put adds v, and replaces a value with the same key.
func (t *table[T, K]) put(v T) {
	if i := t.find(t.keys.key(v)); i >= 0 {
		t.slots[i] = v
		return
	}
	t.add(v)
}

// add adds v. The caller knows that its key is new.
func (t *table[T, K]) add(v T) { t.addTagged(tag(t.keys.key(v)), v) }

// addTagged is add for a key whose tag is known.
func (t *table[T, K]) addTagged(tag uint32, v T) {
	if t.used+1 > t.room() {
		t.resize(len(t.slots) + max(leastSlots, len(t.slots)/2))
	}
	t.insert(tag, v)
	t.used++
}

// room is how many values fit before the table grows.
func (t *table[T, K]) room() int { return len(t.slots) - len(t.slots)/8 }

// addNew adds v if its key, which has the tag, is new, and reports whether it was. There
// must be room.
func (t *table[T, K]) addNew(tag uint32, v T) bool {
	i := home(tag, len(t.slots))
	for ; t.hashes[i] != 0; i = t.next(i) {
		if t.hashes[i] == tag && t.keys.key(t.slots[i]) == t.keys.key(v) {
			return false
		}
	}
	t.hashes[i], t.slots[i] = tag, v
	t.used++
	return true
}

// insert fills the first empty slot for a tag. There must be one.
func (t *table[T, K]) insert(tag uint32, v T) {
	i := home(tag, len(t.slots))
	for t.hashes[i] != 0 {
		i = t.next(i)
	}
	t.hashes[i], t.slots[i] = tag, v
}

// reserve makes room for n values in all.
func (t *table[T, K]) reserve(n int) {
	if slots := max(leastSlots, n+n/7+1); slots > len(t.slots) {
		t.resize(slots)
	}
}

func (t *table[T, K]) resize(slots int) {
	old := *t
	t.hashes, t.slots = make([]uint32, slots), make([]T, slots)
	for i, tag := range old.hashes {
		if tag != 0 {
			t.insert(tag, old.slots[i])
		}
	}
}

// remove removes the value with the key. Values behind it move up if the gap would end the
// search for them, so the table needs no tombstones.
func (t *table[T, K]) remove(key string) {
	gap := t.find(key)
	if gap < 0 {
		return
	}
	t.used--
	if t.used < len(t.slots)/8 && len(t.slots) > leastSlots {
		t.hashes[gap] = 0
		t.resize(max(leastSlots, len(t.slots)/4))
		return
	}
	size := len(t.slots)
	for i := t.next(gap); t.hashes[i] != 0; i = t.next(i) {
		// It may move to the gap unless that is before its home.
		if from := home(t.hashes[i], size); (i-from+size)%size >= (i-gap+size)%size {
			t.hashes[gap], t.slots[gap] = t.hashes[i], t.slots[i]
			gap = i
		}
	}
	var none T
	t.hashes[gap], t.slots[gap] = 0, none
}

// all yields the values, in no order. The table must not change meanwhile.
func (t *table[T, K]) all() iter.Seq[T] {
	return func(yield func(T) bool) {
		for i, tag := range t.hashes {
			if tag != 0 && !yield(t.slots[i]) {
				return
			}
		}
	}
}
