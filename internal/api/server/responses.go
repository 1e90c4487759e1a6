package server

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
)

const (
	// responseBudget limits the estimated memory of one owner's responses that are being built or sent. All
	// owners together can use a third more.
	responseBudget = 384 << 20

	// freeResponse is the size up to which a response does not count. The limit on requests bounds such responses.
	freeResponse = 16 << 10

	// maxListBytes limits the specs in one list of tasks.
	maxListBytes = 16 << 20

	// maxBulkReads is the number of lists of tasks that are built concurrently.
	maxBulkReads = 4

	// defaultWriteTimeout is how long a client may take to receive writeChunk bytes.
	defaultWriteTimeout = time.Minute
	writeChunk          = 64 << 10
)

// reserveResponse claims the memory for n bytes of data that the handler is about to read and encode. The
// memory stays reserved until the request ends.
func (c *call) reserveResponse(n int) error {
	return c.reserveResponseTotal(c.responseCost + int64(n)*costPerByte)
}

func (c *call) reserveResponseTotal(total int64) error {
	if c.responseCost = max(c.responseCost, total); total <= max(c.responseReserved, freeResponse) {
		return nil
	}
	if total > responseBudget {
		return fmt.Errorf("%w: the response exceeds %d MiB; request fewer items", coordinator.ErrTooLarge, responseBudget>>20)
	}
	if !c.responses.tryAcquire(c.caller.Owner, total-c.responseReserved) {
		return api.ErrOverloaded
	}
	c.responseReserved = total
	return nil
}

// sendFrame writes one line of a stream. A large line counts against the budget until it is sent. It is safe
// for concurrent use.
func (c *call) sendFrame(out *liveWriter, frame any) error {
	line, err := encodeLine(frame)
	if err != nil {
		return err
	}
	if cost := int64(len(line)) * costPerByte; len(line) > freeResponse {
		cost = min(cost, responseBudget)
		if !c.responses.tryAcquire(c.caller.Owner, cost) {
			return errStreamOverloaded
		}
		defer c.responses.release(c.caller.Owner, cost)
	}
	_, err = out.Write(line)
	return err
}

// errStreamOverloaded differs from [api.ErrOverloaded], because the request may have had an effect.
var errStreamOverloaded = fmt.Errorf("%w: the master has too many unsent responses", coordinator.ErrNoServer)

// beginBulkRead waits until the handler may build a list of tasks, whose size is not known in advance.
func (s *Server) beginBulkRead(ctx context.Context) (end func(), err error) {
	select {
	case s.bulkReads <- struct{}{}:
		return func() { <-s.bulkReads }, nil
	case <-ctx.Done():
		return nil, api.ErrOverloaded
	}
}

// A deadlineWriter disconnects a client that stops reading its response.
type deadlineWriter struct {
	http.ResponseWriter
	timeout time.Duration
}

func (w deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w deadlineWriter) extend() {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(w.timeout)) // It fails only for test recorders.
}

func (w deadlineWriter) WriteHeader(status int) {
	w.extend()
	w.ResponseWriter.WriteHeader(status)
}

func (w deadlineWriter) Write(data []byte) (written int, err error) {
	for first := true; err == nil && (first || written < len(data)); first = false {
		w.extend()
		var n int
		n, err = w.ResponseWriter.Write(data[written:min(len(data), written+writeChunk)])
		written += n
	}
	return written, err
}

// FlushError implements flushing for [http.ResponseController].
func (w deadlineWriter) FlushError() error {
	w.extend()
	return http.NewResponseController(w.ResponseWriter).Flush()
}
