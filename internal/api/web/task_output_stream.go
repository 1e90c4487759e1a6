package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/data/blob"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// maxLiveBytes limits how much of each output stream is sent live. The complete output can be
// downloaded.
const maxLiveBytes = 64 << 20

// An outputLine is one line of the NDJSON response of /page/output.
type outputLine struct {
	Attempt int    `json:"attempt,omitempty"` // If set, the following lines belong to this attempt number.
	Worker  string `json:"worker,omitempty"`
	Stream  string `json:"stream,omitempty"`
	Text    string `json:"text,omitempty"`
	Note    string `json:"note,omitempty"` // A message for the user about the output.
	End     bool   `json:"end,omitempty"`
}

// output streams the output of an unfinished task, or sends the tail of a finished task's output.
func (p *Page) output(w http.ResponseWriter, r *http.Request) {
	id, err := task.ParseID(r.URL.Query().Get("id"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	ctx, stop := context.WithCancel(r.Context())
	defer stop()
	enc := &lineEncoder{enc: json.NewEncoder(newStream(w, "application/x-ndjson")), stop: stop}
	result, err := p.queue.Result(ctx, ops.Ref{ID: id})
	if errors.Is(err, submit.ErrNotEnded) {
		stdout, stderr := &textWriter{to: enc, stream: "stdout"}, &textWriter{to: enc, stream: "stderr"}
		_, err = p.queue.Follow(ctx, ops.Ref{ID: id}, submit.Follower{
			Stdout: stdout, Stderr: stderr,
			Attempt: func(number int, worker string) { enc.send(outputLine{Attempt: number, Worker: worker}) },
			Gap:     func(gap submit.OutputGap) { enc.send(outputLine{Note: gap.String()}) },
			Unreachable: func(worker string, _ *submit.UnreachableError) {
				enc.send(outputLine{Note: worker + " is unreachable: its output will appear when the attempt has finished"})
			},
		})
		stdout.flush()
		stderr.flush()
	} else if err == nil {
		enc.sendTails(result)
	}
	if partial, ok := errors.AsType[*submit.PartialError](err); ok {
		enc.send(outputLine{Note: partial.Error()})
	} else if err != nil {
		enc.send(outputLine{Note: err.Error()})
	}
	enc.send(outputLine{End: true})
}

// A lineEncoder writes [outputLine] values. It is safe for concurrent use.
type lineEncoder struct {
	mu   sync.Mutex // Protects the fields below.
	enc  *json.Encoder
	stop func() // Called when the client has disconnected.
}

func (l *lineEncoder) send(line outputLine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.enc.Encode(line) != nil {
		l.stop()
	}
}

// sendTails sends the tails of stdout and stderr, which ZooKeeper stores with the attempt.
func (l *lineEncoder) sendTails(r submit.Result) {
	l.send(outputLine{Attempt: r.Attempts, Worker: r.Last.Worker})
	for _, s := range []struct {
		name string
		tail task.Tail
		all  int64
	}{{"stdout", r.Last.Stdout, r.Last.StdoutBytes}, {"stderr", r.Last.Stderr, r.Last.StderrBytes}} {
		if missing := s.all - int64(len(s.tail)); missing > 0 {
			l.send(outputLine{Note: fmt.Sprintf("the first %d bytes of %s are not shown", missing, s.name)})
		}
		if len(s.tail) > 0 {
			l.send(outputLine{Stream: s.name, Text: string(s.tail)})
		}
	}
}

// A textWriter sends stdout or stderr as [outputLine] values. It buffers an incomplete UTF-8 sequence until
// the next write.
type textWriter struct {
	to     *lineEncoder
	stream string
	rest   []byte
	n      int
}

var errTooLong = errors.New("the output is too large to display: download it instead")

func (p *textWriter) Write(b []byte) (int, error) {
	if p.n += len(b); p.n > maxLiveBytes {
		return 0, errTooLong
	}
	text := append(p.rest, b...)
	whole := len(text)
	for i := 1; i < utf8.UTFMax && i <= len(text); i++ {
		if c := text[len(text)-i]; utf8.RuneStart(c) {
			if !utf8.FullRune(text[len(text)-i:]) {
				whole -= i
			}
			break
		}
	}
	p.rest = bytes.Clone(text[whole:])
	if whole > 0 {
		p.to.send(outputLine{Stream: p.stream, Text: string(text[:whole])})
	}
	return len(b), nil
}

func (p *textWriter) flush() {
	if len(p.rest) > 0 {
		p.to.send(outputLine{Stream: p.stream, Text: string(p.rest)})
	}
}

// downloadOutput sends the complete stdout or stderr of one attempt as an attachment.
func (p *Page) downloadOutput(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	id, err := task.ParseID(q.Get("id"))
	number, badNumber := strconv.Atoi(q.Get("attempt"))
	name := submit.Stream(q.Get("stream"))
	if err != nil || badNumber != nil || name != submit.Stdout && name != submit.Stderr {
		http.Error(w, "required parameters: id, attempt, and stream (stdout or stderr)", http.StatusBadRequest)
		return
	}
	write := func(w io.Writer) error { return p.queue.AttemptOutput(r.Context(), id, number, name, w) }
	content, err := blob.MeasureDownload(write, func(size int64) bool { return size <= maxBufferedOutput })
	if err == nil {
		w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", fmt.Sprintf("%s-%d.%s.txt", id, number, name)))
		err = blob.ServeDownload(streamedResponse{w, newStream(w, "text/plain; charset=utf-8")}, r, content)
	}
	status := http.StatusServiceUnavailable
	switch {
	case err == nil:
		return
	case errors.Is(err, blob.ErrRange):
		status = http.StatusRequestedRangeNotSatisfiable
	case errors.Is(err, blob.ErrPrecondition):
		status = http.StatusPreconditionFailed
	}
	w.Header().Del("Content-Disposition")
	http.Error(w, err.Error(), status)
}

// maxBufferedOutput is the size above which a download reads the output twice instead of keeping it in memory.
const maxBufferedOutput = 64 << 10

// A streamedResponse writes its body through a stream, which renews the write deadline.
type streamedResponse struct {
	http.ResponseWriter
	body io.Writer
}

func (s streamedResponse) Write(b []byte) (int, error) { return s.body.Write(b) }
