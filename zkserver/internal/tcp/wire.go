package tcp

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/mwqueue/mw/zkserver/ensemble"
)

// A stream identifies the purpose of a connection.
type stream uint8

const (
	streamRaft     stream = 1
	streamFrames   stream = 2
	streamSnapshot stream = 3
)

const (
	magic          = "mwpeer\r\n"
	oldestVersion  = 4 // oldest supported protocol version, used by release 0.1.0
	newestVersion  = 4
	beginBytes     = len(magic) + 2
	helloBytes     = beginBytes + 1 + 4 + 4 + 8 + 8 + 8 + 8 + 2
	maxAddress     = 512
	maxReason      = 512
	maxRecord      = 66 << 20 // the largest command plus overhead
	recordHeader   = 8
	processIDBytes = 8

	answerNo      = 1
	answerRemoved = 2
)

// castagnoli returns the CRC-32C table, which is built on first use.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// tlsRecord is the first byte of a TLS handshake.
const tlsRecord = 0x16

var errTLS = errors.New("tcp: the peer uses TLS, but this member is configured without TLS")

var errVersion = errors.New("tcp: unsupported protocol version")

var errMalformed = errors.New("tcp: malformed data, or not from a member")

// A refusal is the error for a connection that the peer has refused.
type refusal struct {
	why     string
	removed bool // this member was removed from the ensemble
}

func (r *refusal) Error() string { return "refused: " + r.why }

// A hello is the dialer's first message. Its prefix, up to and including the version range, is the
// same in all protocol versions.
type hello struct {
	low, high uint8 // range of supported protocol versions
	stream    stream
	to        int
	from      ensemble.Credentials
}

// negotiate returns the newest protocol version that both sides support. ok is false if there is
// none.
func (h hello) negotiate() (version uint8, ok bool) {
	version = min(h.high, newestVersion)
	return version, version >= max(h.low, oldestVersion)
}

func (h hello) append(b []byte) []byte {
	start := len(b)
	b = append(b, magic...)
	b = append(b, h.low, h.high, byte(h.stream))
	b = binary.BigEndian.AppendUint32(b, uint32(h.from.Number))
	b = binary.BigEndian.AppendUint32(b, uint32(h.to))
	b = binary.BigEndian.AppendUint64(b, h.from.Cluster)
	b = binary.BigEndian.AppendUint64(b, h.from.Directory)
	b = binary.BigEndian.AppendUint64(b, h.from.Member)
	b = binary.BigEndian.AppendUint64(b, h.from.Joined)
	address := h.from.Address[:min(len(h.from.Address), maxAddress)]
	b = binary.BigEndian.AppendUint16(b, uint16(len(address)))
	b = append(b, address...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli()))
}

func readHello(r io.Reader) (hello, error) {
	b := make([]byte, helloBytes)
	if _, err := io.ReadFull(r, b[:beginBytes]); err != nil {
		return hello{}, err
	}
	if b[0] == tlsRecord {
		return hello{}, errTLS
	}
	if h := (hello{low: b[len(magic)], high: b[len(magic)+1]}); string(b[:len(magic)]) == magic {
		if _, ok := h.negotiate(); !ok {
			return h, errVersion // in another version, the rest of the hello may have a different layout
		}
	}
	if _, err := io.ReadFull(r, b[beginBytes:]); err != nil {
		return hello{}, noEOF(err)
	}
	size := int(binary.BigEndian.Uint16(b[helloBytes-2:]))
	if string(b[:len(magic)]) != magic || size > maxAddress {
		return hello{}, errMalformed
	}
	rest := make([]byte, size+4)
	if _, err := io.ReadFull(r, rest); err != nil {
		return hello{}, noEOF(err)
	}
	if sum := crc32.Update(crc32.Checksum(b, castagnoli()), castagnoli(), rest[:size]); sum != binary.BigEndian.Uint32(rest[size:]) {
		return hello{}, errMalformed
	}
	b = b[len(magic):]
	h := hello{low: b[0], high: b[1], stream: stream(b[2])}
	h.from.Number = int(binary.BigEndian.Uint32(b[3:]))
	h.to = int(binary.BigEndian.Uint32(b[7:]))
	h.from.Cluster = binary.BigEndian.Uint64(b[11:])
	h.from.Directory = binary.BigEndian.Uint64(b[19:])
	h.from.Member = binary.BigEndian.Uint64(b[27:])
	h.from.Joined = binary.BigEndian.Uint64(b[35:])
	h.from.Address = string(rest[:size])
	return h, nil
}

// writeAnswer writes the acceptor's reply. The reply consists of the prefix, a status byte, the
// bytes in the rest parameter and, if the connection is refused, the error's text.
func writeAnswer(w io.Writer, prefix string, rest []byte, refused error) error {
	why := ""
	b := append([]byte(prefix), 0)
	if refused != nil {
		why = refused.Error()
		b[len(prefix)] = answerNo
		if errors.Is(refused, ensemble.ErrRemoved) {
			b[len(prefix)] = answerRemoved
		}
	}
	why = why[:min(len(why), maxReason)]
	b = append(b, rest...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(why)))
	b = append(b, why...)
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli()))
	_, err := w.Write(b)
	return err
}

// appendProcessID appends the handshake message with the dialer's process ID.
func appendProcessID(b []byte, processID uint64) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint64(b, processID)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli()))
}

func readProcessID(r io.Reader) (processID uint64, err error) {
	b := make([]byte, processIDBytes+4)
	if _, err := io.ReadFull(r, b); err != nil {
		return 0, noEOF(err)
	}
	if crc32.Checksum(b[:processIDBytes], castagnoli()) != binary.BigEndian.Uint32(b[processIDBytes:]) {
		return 0, errMalformed
	}
	return binary.BigEndian.Uint64(b), nil
}

// readAnswer reads a reply that writeAnswer wrote. It returns the bytes that follow the status
// byte; the rest parameter is their number. If the peer has refused the connection, the error is a
// *refusal.
func readAnswer(r io.Reader, prefix string, rest int) ([]byte, error) {
	b := make([]byte, len(prefix)+1+rest+2)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, err
	}
	size := int(binary.BigEndian.Uint16(b[len(b)-2:]))
	if string(b[:len(prefix)]) != prefix || size > maxReason {
		return nil, errMalformed
	}
	tail := make([]byte, size+4)
	if _, err := io.ReadFull(r, tail); err != nil {
		return nil, err
	}
	sum := crc32.Update(crc32.Checksum(b, castagnoli()), castagnoli(), tail[:size])
	if sum != binary.BigEndian.Uint32(tail[size:]) {
		return nil, errMalformed
	}
	if b[len(prefix)] != 0 {
		return nil, &refusal{string(tail[:size]), b[len(prefix)] == answerRemoved}
	}
	return b[len(prefix)+1 : len(b)-2], nil
}

// writeRecord writes one record with two Write calls, so w should be buffered.
func writeRecord(w io.Writer, payload []byte) error {
	if len(payload) > maxRecord {
		return fmt.Errorf("tcp: record of %d bytes, limit %d", len(payload), maxRecord)
	}
	var head [recordHeader]byte
	binary.BigEndian.PutUint32(head[:], uint32(len(payload)))
	binary.BigEndian.PutUint32(head[4:], crc32.Checksum(payload, castagnoli()))
	if _, err := w.Write(head[:]); err != nil {
		return err
	}
	_, err := w.Write(payload)
	return err
}

// readRecord reads one record. It rejects the record if the allowed function returns false for its
// size. It allocates memory only as the data arrives.
func readRecord(r io.Reader, allowed func(size int64) bool) ([]byte, error) {
	var head [recordHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(head[:]))
	if !allowed(size) {
		return nil, errMalformed
	}
	b := make([]byte, min(size, 64<<10))
	for have := 0; ; {
		n, err := io.ReadFull(r, b[have:])
		if have += n; err != nil {
			return nil, noEOF(err)
		}
		if int64(have) == size {
			break
		}
		b = append(b, make([]byte, min(size-int64(have), int64(have)))...)
	}
	if crc32.Checksum(b, castagnoli()) != binary.BigEndian.Uint32(head[4:]) {
		return nil, errMalformed
	}
	return b, nil
}

// noEOF converts io.EOF to io.ErrUnexpectedEOF, for use in the middle of a message.
func noEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
