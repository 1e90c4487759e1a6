package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/mwqueue/mw/zkserver/wal"
)

// A Head is the header of a snapshot stream. A stream has one of two forms:
//
//	u32 length | marshalled Raft message | u32 length | Meta | state
//	u32 0xffffffff | u64 offset | the first form, with the state from offset onward
//
// The Raft message has the snapshot's index and term, but no state. The receiver passes it to Raft
// once the file is durable. The second form resumes a transfer after a Part.
type Head struct {
	Message *pb.Message
	offset  uint64
	meta    []byte
}

const (
	maxHead = 1 << 20
	resumed = 1<<32 - 1 // marks a resumed transfer, in place of the stream's first length field
)

var errHead = errors.New("malformed snapshot header")

// castagnoli returns the CRC-32C table, which is built on first use.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

func (h Head) id() wal.SnapshotID {
	at := h.Message.GetSnapshot().GetMetadata()
	return wal.SnapshotID{Index: at.GetIndex(), Term: at.GetTerm()}
}

// ReadHead reads a snapshot stream's header, and leaves r at the start of the state.
func ReadHead(r io.Reader) (h Head, err error) {
	size, err := readSize(r)
	if err == nil && size == resumed {
		b := make([]byte, 8)
		if _, err = io.ReadFull(r, b); err == nil {
			h.offset = binary.BigEndian.Uint64(b)
			size, err = readSize(r)
		}
	}
	if err != nil {
		return Head{}, err
	}
	message, err := readPart(r, size)
	if err != nil {
		return Head{}, err
	}
	if size, err = readSize(r); err != nil {
		return Head{}, err
	}
	if h.meta, err = readPart(r, size); err != nil {
		return Head{}, err
	}
	h.Message = &pb.Message{}
	return h, proto.Unmarshal(message, h.Message)
}

func readSize(r io.Reader) (uint32, error) {
	var b [4]byte
	_, err := io.ReadFull(r, b[:])
	return binary.BigEndian.Uint32(b[:]), err
}

func readPart(r io.Reader, size uint32) ([]byte, error) {
	if size > maxHead {
		return nil, errHead
	}
	b := make([]byte, size)
	_, err := io.ReadFull(r, b)
	return b, err
}

// stream returns a reader for the stream header, followed by the unread part of the file. The head
// parameter holds optional bytes to send before the header.
func stream(head []byte, m *pb.Message, file *wal.SnapshotReader) (io.ReadCloser, error) {
	message, err := proto.Marshal(m)
	if err != nil {
		file.Close()
		return nil, err
	}
	for _, part := range [][]byte{message, file.Meta()} {
		head = binary.BigEndian.AppendUint32(head, uint32(len(part)))
		head = append(head, part...)
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(head), file), file}, nil
}
