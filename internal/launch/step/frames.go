package step

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/mwqueue/mw/internal/sys/proc"
)

// The kinds of frames. The payload is JSON unless it is the data of a stream.
const (
	// From the launcher:
	frameRequest = 'R' // Request
	frameStdin   = 'I' // an empty payload ends the input
	frameSignal  = 'K' // a signal's name, such as "SIGUSR1"
	frameResize  = 'W' // Window

	// From the node:
	frameStdout = 'o'
	frameStderr = 'e'
	frameAck    = 'a' // the node has delivered a piece of stdin
	frameExit   = 'x' // Exit
	frameDone   = 'd' // all ranks are dead, and their output is complete

	// In both directions:
	framePMI = 'p' // a rank's request or its reply, without the newline
)

const (
	headerSize = 9
	maxPayload = 64 << 20
	chunkSize  = 32 << 10 // the largest piece of a stream
)

// A Request describes the ranks of one step on one node.
type Request struct {
	Argv, Env Strings

	// Dir is the working directory. A relative path starts at the task's directory on the node.
	Dir   string
	Ranks []Rank

	// Limits overrides the umask and the resource limits that the ranks inherit on their node.
	Limits proc.Ulimits

	// Terminal, if set, gives the first rank a pseudo-terminal of this size.
	Terminal *Window

	// PMI gives each rank a socket in PMI_FD. Each line that the rank writes to it becomes an [Event].
	PMI bool

	jobWait time.Duration // see AgentConfig.JobWait
}

// A Rank is one process of a step.
type Rank struct {
	ID    int
	Argv  Strings // overrides the request's command if it is set
	Env   Strings // overrides the request's variables
	GPUs  []int   // positions in the node's list of GPUs; nil leaves the variables unchanged
	Stdin bool    // the rank receives the launcher's stdin
}

// Strings is a list whose JSON encoding preserves text that is not UTF-8.
type Strings []string

// MarshalJSON implements [json.Marshaler].
func (s Strings) MarshalJSON() ([]byte, error) {
	raw := make([][]byte, len(s))
	for i := range s {
		raw[i] = []byte(s[i])
	}
	return json.Marshal(raw)
}

// UnmarshalJSON implements [json.Unmarshaler].
func (s *Strings) UnmarshalJSON(data []byte) error {
	var raw [][]byte
	err := json.Unmarshal(data, &raw)
	*s = nil
	for _, text := range raw {
		*s = append(*s, string(text))
	}
	return err
}

// A Window is the size of a terminal.
type Window struct{ Rows, Columns uint16 }

// An Exit describes how a rank has ended.
type Exit struct {
	Code   int    // 128 plus the signal's number if Signal is set
	Signal string // the description of the fatal signal, such as "killed"
	Error  string // why the rank could not be started

	// MPILibraries holds the paths of the libraries named libmpi* that the rank or a descendant was seen to load.
	// It is set only for a node's first rank, in a step with PMI.
	MPILibraries []string `json:",omitempty"`
}

type frame struct {
	kind    byte
	rank    int
	payload []byte
}

// A stream exchanges frames. Any goroutine may send, and one goroutine may receive.
type stream struct {
	conn io.ReadWriteCloser
	in   *bufio.Reader
	mu   sync.Mutex // serializes writes
}

func newStream(conn io.ReadWriteCloser) *stream {
	return &stream{conn: conn, in: bufio.NewReader(conn)}
}

// send writes a frame. It ignores errors, because the receiving goroutine detects a broken connection.
func (s *stream) send(kind byte, rank int, payload []byte) {
	data := append(make([]byte, 0, headerSize+len(payload)), kind)
	data = binary.BigEndian.AppendUint32(data, uint32(rank))
	data = binary.BigEndian.AppendUint32(data, uint32(len(payload)))
	s.mu.Lock()
	defer s.mu.Unlock()
	_, _ = s.conn.Write(append(data, payload...))
}

func (s *stream) sendJSON(kind byte, rank int, value any) {
	payload, _ := json.Marshal(value) // All payload types can be encoded.
	s.send(kind, rank, payload)
}

func readFrame(r io.Reader) (f frame, err error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return f, err
	}
	size := binary.BigEndian.Uint32(header[5:])
	if size > maxPayload {
		return f, fmt.Errorf("a frame has %d bytes, but at most %d are allowed", size, maxPayload)
	}
	f = frame{header[0], int(binary.BigEndian.Uint32(header[1:])), make([]byte, size)}
	_, err = io.ReadFull(r, f.payload)
	return f, err
}
