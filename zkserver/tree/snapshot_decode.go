package tree

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// Read decodes a snapshot and returns its tree. It verifies checksums, counts, paths, parent
// relationships and the digest. If the snapshot is corrupt, the error includes the offset. Memory
// use is proportional to the bytes actually read, regardless of the lengths that the snapshot
// declares. Read does not consume any input after the end of the snapshot.
func Read(r io.Reader) (*Tree, error) {
	d := decoder{r: r, tree: newTree()}
	t, err := d.read()
	if err != nil {
		return nil, fmt.Errorf("tree: read snapshot: offset %d: %w", d.offset, err)
	}
	return t, nil
}

// A decoder reads a snapshot. It reads the sections sequentially and passes them to worker
// goroutines for decoding.
type decoder struct {
	r io.Reader
	// offset is the number of bytes read from r.
	offset int64
	tree   *Tree

	shards [shardCount]sync.Mutex // one lock for each of the tree's shards
	aclMu  sync.Mutex             // protects the tree's ACL table

	loaded []*loadedNodes // one for each worker
}

func (d *decoder) read() (*Tree, error) {
	h, err := d.header()
	if err != nil {
		return nil, err
	}
	sections, znodes, err := d.sections(h.znodes)
	if err != nil {
		return nil, err
	}
	if err := d.footer(sections, znodes); err != nil {
		return nil, err
	}
	t := d.tree
	if err := t.finishLoad(d.loaded); err != nil {
		return nil, err
	}
	if znodes != h.znodes {
		return nil, fmt.Errorf("found %d znodes, but the header declares %d", znodes, h.znodes)
	}
	if t.digest != h.digest {
		return nil, fmt.Errorf("digest is %016x, but the header declares %016x", t.digest, h.digest)
	}
	t.markLoaded(h.zxid)
	return t, nil
}

// sections reads all sections and decodes them in parallel, with one worker per CPU. It returns the
// error of the first bad section. The expected parameter is the number of znodes that the header
// declares, and is used only as an allocation hint.
func (d *decoder) sections(expected uint64) (sections, znodes uint64, err error) {
	workers := runtime.GOMAXPROCS(0)
	todo := make(chan *section)
	free := make(chan *section, 2*workers)
	for range cap(free) {
		free <- new(section)
	}
	faults := make([]sectionFault, workers)
	d.loaded = make([]*loadedNodes, workers)
	var wg sync.WaitGroup
	for i := range workers {
		d.loaded[i] = new(loadedNodes)
		p := sectionDecoder{decoder: d, loaded: d.loaded[i], perShard: expected / shardCount}
		wg.Go(func() { // exits when the todo channel is closed
			for s := range todo {
				if faults[i].err == nil {
					faults[i] = p.decode(s)
				}
				free <- s
			}
		})
	}
	for {
		s := <-free
		if err = d.nextSection(s); err != nil || s.records == 0 {
			break
		}
		sections++
		znodes += uint64(s.records)
		todo <- s
	}
	close(todo)
	wg.Wait()
	if first := firstFault(faults); first.err != nil {
		d.offset = first.offset
		return 0, 0, first.err
	}
	return sections, znodes, err
}

// A sectionFault holds the offset and cause of a section's decoding error.
type sectionFault struct {
	offset int64
	err    error
}

// firstFault returns the fault with the lowest offset.
func firstFault(faults []sectionFault) (first sectionFault) {
	for _, f := range faults {
		if f.err != nil && (first.err == nil || f.offset < first.offset) {
			first = f
		}
	}
	return first
}

func (d *decoder) header() (header, error) {
	var b [headerSize]byte
	if err := d.fill(b[:]); err != nil {
		return header{}, err
	}
	h := header{
		zxid:   int64(binary.BigEndian.Uint64(b[len(magic):])),
		digest: binary.BigEndian.Uint64(b[len(magic)+8:]),
		znodes: binary.BigEndian.Uint64(b[len(magic)+16:]),
	}
	if string(b[:len(magic)-1]) != magic[:len(magic)-1] {
		return header{}, errors.New("not a snapshot of a tree")
	}
	if v := b[len(magic)-1]; v != magic[len(magic)-1] {
		return header{}, fmt.Errorf("unsupported format version %d; this program supports version %d", v, magic[len(magic)-1])
	}
	if !bytes.Equal(appendHeader(nil, h), b[:]) {
		return header{}, errors.New("header damaged")
	}
	return h, nil
}

func (d *decoder) footer(sections, znodes uint64) error {
	var b [footerSize]byte
	if err := d.fill(b[:]); err != nil {
		return err
	}
	if !bytes.Equal(appendFooter(nil, sections, znodes), b[:]) {
		return fmt.Errorf("footer does not match %d sections with %d znodes", sections, znodes)
	}
	return nil
}

// nextSection reads a whole section into s. After the last section, it sets s.records to 0.
func (d *decoder) nextSection(s *section) error {
	s.records = 0
	if err := d.fill(s.head[:]); err != nil {
		return err
	}
	if s.head == [sectionHead]byte{} {
		return nil
	}
	size := binary.BigEndian.Uint64(s.head[:])
	records := binary.BigEndian.Uint32(s.head[8:])
	if size > math.MaxInt64 {
		return errors.New("section length is negative")
	}
	s.offset = d.offset
	s.data = s.data[:0]
	// Grow the buffer gradually, because the declared size is untrusted.
	for have := uint64(0); have < size; have = uint64(len(s.data)) {
		more := int(min(size-have, max(have, 2*sectionGoal)))
		s.data = slices.Grow(s.data, more)[:int(have)+more]
		if err := d.fill(s.data[have:]); err != nil {
			return err
		}
	}
	if records == 0 || uint64(records) > size/minRecord {
		return fmt.Errorf("section of %d bytes with %d records", size, records)
	}
	s.records = records
	return nil
}

// fill reads exactly len(b) bytes.
func (d *decoder) fill(b []byte) error {
	n, err := io.ReadFull(d.r, b)
	d.offset += int64(n)
	return noEOF(err)
}

func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}

// A section is a part of a snapshot that can be decoded independently.
type section struct {
	offset  int64 // offset of the first record in the snapshot
	head    [sectionHead]byte
	records uint32
	data    []byte // the records
}

// A sectionDecoder decodes sections and puts their znodes into shards. Each worker has its
// own.
type sectionDecoder struct {
	*decoder
	loaded   *loadedNodes
	perShard uint64 // expected number of znodes per shard

	// The remaining fields describe the section being decoded.
	placed []placedNode
	acls   []*aclEntry // indexed by ACL number
	uses   []int       // number of znodes that use each entry of the acls slice
}

// A placedNode is a decoded znode with its hash tag and target shard.
type placedNode struct {
	node  *node
	tag   uint32
	shard int32
	at    int64 // offset of its record
}

// decode decodes a section and inserts its znodes. It locks their shard only after all records are
// decoded.
func (p *sectionDecoder) decode(s *section) sectionFault {
	if sectionSum(s.head[:12], s.data) != binary.BigEndian.Uint32(s.head[12:]) {
		return sectionFault{s.offset, errors.New("section damaged")}
	}
	p.placed, p.acls, p.uses = p.placed[:0], p.acls[:0], p.uses[:0]
	c := cursor{rest: s.data}
	at := func() int64 { return s.offset + int64(len(s.data)-len(c.rest)) }
	for range s.records {
		start := at()
		if err := p.record(&c, start); err != nil {
			return sectionFault{start, err}
		}
	}
	if len(c.rest) > 0 {
		return sectionFault{at(), fmt.Errorf("%d bytes left over in a section", len(c.rest))}
	}
	for batch := p.placed; len(batch) > 0; {
		// Find the run of znodes that belong to the same shard. In a snapshot that mw wrote, that
		// is the whole section.
		n := 1
		for n < len(batch) && batch[n].shard == batch[0].shard {
			n++
		}
		if duplicate := p.place(batch[:n]); duplicate != nil {
			return sectionFault{duplicate.at, fmt.Errorf("%q occurs twice", duplicate.node.path)}
		}
		batch = batch[n:]
	}
	p.countACLs()
	return sectionFault{}
}

// record decodes the znode whose record starts at the given offset. It copies the strings and data,
// so that they do not keep the whole section in memory.
func (p *sectionDecoder) record(c *cursor, at int64) error {
	n := &node{path: string(c.bytes(c.uvarint()))}
	var counters *[countersSize]byte
	if b := c.bytes(countersSize); b != nil {
		counters = (*[countersSize]byte)(b)
		getCounters(counters, n)
	}
	p.acl(c, n)
	if size := c.uvarint(); size > 0 {
		b := c.bytes(size - 1)
		n.data = make([]byte, len(b))
		copy(n.data, b)
	}
	switch {
	case c.err != nil:
		return c.err
	case !validPath(n.path):
		return fmt.Errorf("invalid path %q", n.path)
	case n.kind >= kindEnd:
		return fmt.Errorf("unknown kind %d of %q", n.kind, n.path)
	}
	hash := xxhash.Sum64String(n.path)
	p.loaded.add(n, hash, counters)
	p.placed = append(p.placed, placedNode{n, tag(n.path), int32(shardOf(hash)), at})
	return nil
}

// acl reads the ACL of a znode.
func (p *sectionDecoder) acl(c *cursor, n *node) {
	number := c.uvarint()
	switch {
	case c.err != nil:
		return
	case number < uint64(len(p.acls)):
	case number == uint64(len(p.acls)):
		p.acls = append(p.acls, p.intern(c.acl()))
		p.uses = append(p.uses, 0)
	default:
		c.fail("ACL number out of order")
		return
	}
	n.acl = p.acls[number]
	p.uses[number]++
}

// intern returns the shared entry for acl. A new entry is added to the ACL table immediately, but
// its reference count is updated only at the end of the section.
func (p *sectionDecoder) intern(acl []ACL) *aclEntry {
	p.aclMu.Lock()
	defer p.aclMu.Unlock()
	e := p.tree.acls.intern(acl)
	p.tree.acls.byKey[e.key] = e
	return e
}

func (p *sectionDecoder) countACLs() {
	p.aclMu.Lock()
	defer p.aclMu.Unlock()
	for number, e := range p.acls {
		e.refs += p.uses[number]
	}
}

// place inserts znodes that all belong to the same shard. It returns the first duplicate, or nil.
func (p *sectionDecoder) place(batch []placedNode) (duplicate *placedNode) {
	shard := batch[0].shard
	table := &p.tree.shards[shard].recent
	p.shards[shard].Lock()
	defer p.shards[shard].Unlock()
	if need := table.used + len(batch); need > table.capacity() {
		// perShard comes from the untrusted header, so cap the memory that it can reserve.
		table.reserve(max(need, int(min(p.perShard+p.perShard/16, uint64(4*need)))))
	}
	for i := range batch {
		if !table.addNew(batch[i].tag, batch[i].node) {
			return &batch[i]
		}
	}
	return nil
}

// A cursor reads the records of a snapshot section. After the first error, all reads return zero
// values.
type cursor struct {
	rest []byte
	err  error
}

func (c *cursor) fail(what string) {
	if c.err == nil {
		c.err = errors.New(what)
	}
	c.rest = nil
}

func (c *cursor) uvarint() uint64 {
	v, n := binary.Uvarint(c.rest)
	if n <= 0 {
		c.fail("invalid varint")
		return 0
	}
	c.rest = c.rest[n:]
	return v
}

// bytes returns the next n bytes, which share memory with the section.
func (c *cursor) bytes(n uint64) []byte {
	if n > uint64(len(c.rest)) {
		c.fail("record longer than its section")
		return nil
	}
	b := c.rest[:n:n]
	c.rest = c.rest[n:]
	return b
}

func (c *cursor) acl() []ACL {
	count := c.uvarint()
	if count == 0 || count > maxACL {
		c.fail("ACL with no or too many entries")
		return nil
	}
	acl := make([]ACL, 0, min(count, 8))
	for range count {
		a := ACL{}
		if b := c.bytes(4); b != nil {
			a.Perms = int32(binary.BigEndian.Uint32(b))
		}
		a.Scheme = string(c.bytes(c.uvarint()))
		a.ID = string(c.bytes(c.uvarint()))
		acl = append(acl, a)
	}
	return acl
}
