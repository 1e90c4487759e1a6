package commands

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// A Command is one proposal. Data is immutable and shares memory with the whole batch, so clone it
// before retaining it for long.
type Command struct {
	Origin uint64 // identifies the proposing member: see ensemble.Node.Origin
	Seq    uint64 // the sequence number passed to Propose
	Data   []byte // empty if the leader rejected the command: see ensemble.Config.Check
}

const (
	// MaxBatchBytes and maxCommands limit the size of a batch. A command that is larger than
	// MaxBatchBytes gets its own batch, provided that it fits in the log.
	MaxBatchBytes = 512 << 10
	maxCommands   = 4096

	// CommandOverhead is the maximum encoded size of a command, excluding its data. BatchOverhead
	// is the maximum encoded size of a batch, excluding its commands.
	CommandOverhead = 8 + 2*binary.MaxVarintLen64
	BatchOverhead   = batchHeader + binary.MaxVarintLen64

	batchFormat = 1
	batchHeader = 1 + 1 + 8 + 8
)

// Size returns the maximum encoded size of the command in a batch.
func (c Command) Size() int { return CommandOverhead + len(c.Data) }

// Cut returns the number of leading commands that fit in a batch of limit bytes. The first command
// is included even if it exceeds the limit.
func Cut(commands []Command, limit int) int {
	n, size := 0, 0
	for n < min(len(commands), maxCommands) {
		size += commands[n].Size()
		if n > 0 && size > limit {
			break
		}
		n++
	}
	return n
}

// A Batch is the data of a log entry. Integers are big-endian:
//
//	u8 format = 1 | u8 flags = 0 | u64 Term | i64 Time
//	uvarint n, then n times: u64 Origin | uvarint Seq | uvarint length | Data
type Batch struct {
	Term     uint64 // term of the proposing leader
	Time     int64  // Unix milliseconds by the leader's clock
	Commands []Command
}

// EncodeBatch encodes a batch as the data of a log entry.
func EncodeBatch(term uint64, time int64, commands []Command) []byte {
	return AppendBatch(nil, term, time, commands)
}

// AppendBatch appends an encoded batch to b.
func AppendBatch(b []byte, term uint64, time int64, commands []Command) []byte {
	b = append(slices.Grow(b, BatchOverhead+size(commands)), batchFormat, 0)
	b = binary.BigEndian.AppendUint64(b, term)
	b = binary.BigEndian.AppendUint64(b, uint64(time))
	b = binary.AppendUvarint(b, uint64(len(commands)))
	for _, c := range commands {
		b = binary.BigEndian.AppendUint64(b, c.Origin)
		b = binary.AppendUvarint(b, c.Seq)
		b = binary.AppendUvarint(b, uint64(len(c.Data)))
		b = append(b, c.Data...)
	}
	return b
}

var errBatch = errors.New("malformed batch")

// DecodeBatch decodes the data of a log entry.
func DecodeBatch(b []byte) (Batch, error) {
	if len(b) < batchHeader {
		return Batch{}, errBatch
	}
	if b[0] != batchFormat || b[1] != 0 {
		return Batch{}, fmt.Errorf("batch of format %d, flags %d: written by a later version", b[0], b[1])
	}
	got := Batch{Term: binary.BigEndian.Uint64(b[2:]), Time: int64(binary.BigEndian.Uint64(b[10:]))}
	n, b, ok := cutUvarint(b[batchHeader:])
	if !ok || n > uint64(len(b)/10) { // a command takes 10 bytes or more
		return Batch{}, errBatch
	}
	got.Commands = make([]Command, n)
	for i := range got.Commands {
		c := &got.Commands[i]
		if len(b) < 8 {
			return Batch{}, errBatch
		}
		c.Origin = binary.BigEndian.Uint64(b)
		if c.Seq, c.Data, b, ok = cutCommand(b[8:]); !ok {
			return Batch{}, errBatch
		}
	}
	if len(b) > 0 {
		return Batch{}, errBatch
	}
	return got, nil
}

// cutCommand decodes a command's sequence number and data, which follow its origin.
func cutCommand(b []byte) (seq uint64, data, rest []byte, ok bool) {
	if seq, b, ok = cutUvarint(b); !ok {
		return 0, nil, nil, false
	}
	size, b, ok := cutUvarint(b)
	if !ok || size > uint64(len(b)) {
		return 0, nil, nil, false
	}
	return seq, b[:size:size], b[size:], true
}

func cutUvarint(b []byte) (v uint64, rest []byte, ok bool) {
	v, n := binary.Uvarint(b)
	if n <= 0 {
		return 0, nil, false
	}
	return v, b[n:], true
}
