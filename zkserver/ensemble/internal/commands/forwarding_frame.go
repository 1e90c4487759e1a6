package commands

import (
	"encoding/binary"
	"errors"
)

// A Frame carries commands from a follower to the leader, or the leader's reply. Integers are
// big-endian:
//
//	u8 FrameForward  | u64 Term | u64 Origin | u64 Number | uvarint n, then n times: uvarint Seq | uvarint length | Data
//	u8 FrameAccepted | u64 Term | u64 Origin | u64 Number
//	u8 FrameRefused  | u64 Term | u64 Origin | u64 Number
//
// An origin's commands are numbered from 0 in each term. The meaning of Number depends on the kind:
//
//   - FrameForward: the number of the frame's first command.
//   - FrameAccepted: the number of the next command that the leader expects.
//   - FrameRefused: the Number of the rejected frame. The leader lacks buffer space or an earlier
//     frame.
type Frame struct {
	Term, Origin, Number uint64
	Commands             []Command // each command's Data shares memory with the encoded frame
}

const (
	FrameForward  = 1
	FrameAccepted = 2
	FrameRefused  = 11

	// FrameHeader is the size of a frame's header, in bytes.
	FrameHeader = 1 + 8 + 8 + 8
)

var errFrame = errors.New("malformed frame")

func encodeFrame(term, origin, number uint64, commands []Command) []byte {
	b := AppendHeader(make([]byte, 0, FrameHeader+binary.MaxVarintLen64+size(commands)), FrameForward, term, origin, number)
	b = binary.AppendUvarint(b, uint64(len(commands)))
	for _, c := range commands {
		b = binary.AppendUvarint(b, c.Seq)
		b = binary.AppendUvarint(b, uint64(len(c.Data)))
		b = append(b, c.Data...)
	}
	return b
}

// AppendHeader appends a frame header to b. A reply consists of only the header.
func AppendHeader(b []byte, kind byte, term, origin, number uint64) []byte {
	b = append(b, kind)
	b = binary.BigEndian.AppendUint64(b, term)
	b = binary.BigEndian.AppendUint64(b, origin)
	return binary.BigEndian.AppendUint64(b, number)
}

// DecodeFrame reads a frame of any of the three kinds.
func DecodeFrame(b []byte) (Frame, error) {
	if len(b) < FrameHeader {
		return Frame{}, errFrame
	}
	f := Frame{
		Term:   binary.BigEndian.Uint64(b[1:]),
		Origin: binary.BigEndian.Uint64(b[9:]),
		Number: binary.BigEndian.Uint64(b[17:]),
	}
	kind, b := b[0], b[FrameHeader:]
	if kind != FrameForward {
		if len(b) > 0 {
			return Frame{}, errFrame
		}
		return f, nil
	}
	n, b, ok := cutUvarint(b)
	if !ok || n == 0 || n > uint64(len(b)/2) || n > maxCommands { // a command takes 2 bytes or more
		return Frame{}, errFrame
	}
	f.Commands = make([]Command, n)
	for i := range f.Commands {
		c := &f.Commands[i]
		c.Origin = f.Origin
		if c.Seq, c.Data, b, ok = cutCommand(b); !ok {
			return Frame{}, errFrame
		}
	}
	if len(b) > 0 {
		return Frame{}, errFrame
	}
	return f, nil
}
