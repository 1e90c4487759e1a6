package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"runtime"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/syntax/rawjson"
)

const (
	// bodyBudget limits the estimated memory of one owner's request bodies that are being processed.
	// All owners together can use a third more.
	bodyBudget = 384 << 20

	// bodyTimeout is how long a client may pause while it sends a body.
	bodyTimeout = 30 * time.Second

	// These are the estimated costs of a decoded body, in bytes of memory. A short text such as
	// "[{},{},…]" decodes to a very large value, so the body's size alone is not a limit.
	costPerByte, costPerValue, costPerObject = 3, 48, 1024

	// These are the costs of what a submit copies into each of its tasks.
	costPerDependency, costPerKeyByte = 256, 8

	// smallBody is the size up to which a body is harmless whatever its type.
	smallBody = 4 << 10

	// wholeBody is the size below which a body's whole buffer is allocated in advance. A stalled connection can already
	// hold that much memory for one TLS record.
	wholeBody = 16 << 10

	// costPerWait is the estimated memory for one more task in a wait request.
	costPerWait = 4 << 10
)

// readBody decodes the request's body into *to. An empty body leaves *to unchanged. The body's
// share of the budget stays reserved until the request ends.
func (c *call) readBody(to any, limit int64) error {
	data, err := c.readAll(limit)
	if err != nil {
		return err
	}
	if data = bytes.TrimSpace(bytes.TrimPrefix(data, []byte("\ufeff"))); len(data) == 0 {
		return nil
	}
	if !utf8.Valid(data) {
		return invalidf("the body is not valid UTF-8")
	}
	if err := c.reserve(bodyCost(reflect.TypeOf(to).Elem(), data)); err != nil {
		return err
	}
	if c.key != "" {
		c.keyedBody = data
	}
	if err := api.DecodeStrict(data, to); err != nil {
		return invalidf("invalid body: %s", decodeErrorText(err))
	}
	return nil
}

// readAll reads the body. It reserves memory as the bytes arrive, so that a stalled client holds
// little.
func (c *call) readAll(limit int64) (data []byte, err error) {
	tooLarge := func() error { return fmt.Errorf("%w: the body exceeds %d bytes", coordinator.ErrTooLarge, limit) }
	if c.r.ContentLength > limit {
		return nil, tooLarge()
	}
	deadlines := http.NewResponseController(c.w)
	for {
		if len(data) == cap(data) {
			grow := min(max(cap(data), 4096), int(limit)+1-len(data))
			if left := int(c.r.ContentLength) - len(data); left >= 0 {
				if grow = min(grow, left+1); len(data) >= api.DefaultMaxBody || left < wholeBody {
					grow = left + 1 // Further doubling would leave as much garbage as the body is long.
				}
			}
			if err := c.reserve(int64(grow) * costPerByte); err != nil {
				return nil, err
			}
			data = append(make([]byte, 0, len(data)+grow), data...)
		}
		_ = deadlines.SetReadDeadline(time.Now().Add(bodyTimeout)) // It fails only for test recorders.
		n, err := c.r.Body.Read(data[len(data):cap(data)])
		switch data = data[:len(data)+n]; {
		case int64(len(data)) > limit:
			return nil, tooLarge()
		case errors.Is(err, io.EOF):
			_ = deadlines.SetReadDeadline(time.Time{})
			return data, nil
		case err != nil:
			return nil, invalidf("read the body: %v", err)
		}
	}
}

// reserve takes n bytes from the server's budget.
func (c *call) reserve(n int64) error {
	switch {
	case c.reserved+n > bodyBudget:
		return fmt.Errorf("%w: the body has too many values, or a text that is too long; split the request", coordinator.ErrTooLarge)
	case !c.bodies.tryAcquire(c.caller.Owner, n):
		return api.ErrOverloaded
	}
	c.reserved += n
	return nil
}

// reserveKeys reserves the memory for the keys that n tasks derive from a request's idempotency key.
func (c *call) reserveKeys(key string, n int) error {
	return c.reserve(int64(len(key)) * int64(n) * costPerKeyByte)
}

// checkPayloadSize rejects an argument that cannot be stored, before a submit makes several copies of it.
func checkPayloadSize(payload json.RawMessage) error {
	var compact bytes.Buffer
	if len(payload) <= blobstore.MaxValue || json.Compact(&compact, payload) != nil || compact.Len() <= blobstore.MaxValue {
		return nil
	}
	return fmt.Errorf("%w: the arguments take %d bytes, but at most %d are allowed: pass them in an input file",
		coordinator.ErrTooLarge, compact.Len(), blobstore.MaxValue)
}

// collectIfLarge frees the garbage of a large request. The collector would otherwise let the heap grow to twice
// the budget.
func (c *call) collectIfLarge() {
	if c.reserved > bodyBudget/4 {
		runtime.GC()
	}
}

// bodyCost estimates the memory for the values of a body of the given type.
func bodyCost(t reflect.Type, data []byte) int64 {
	cost := structureCost(data)
	if len(data) <= smallBody || cost > bodyBudget {
		return cost
	}
	return max(cost, api.DecodingCost(t, data))
}

// structureCost estimates the memory for the objects and list items of a JSON text.
func structureCost(data []byte) (cost int64) {
	for i := 0; i < len(data); i++ {
		switch b := data[i]; {
		case b == '"':
			n := rawjson.StringLength(data[i:])
			if n == 0 { // Invalid JSON is never decoded.
				return cost
			}
			i += n - 1
		case b == '{':
			cost += costPerObject
		case b == ',' || b == '[':
			cost += costPerValue
		}
	}
	return cost
}

// decodeErrorText describes an error of encoding/json without Go's type names.
func decodeErrorText(err error) string {
	e, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return fmt.Sprintf("%.300s", strings.ReplaceAll(err.Error(), "json: ", ""))
	}
	want := "a whole number"
	switch e.Type.Kind() {
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
	case reflect.Slice, reflect.Array:
		want = "a list"
	case reflect.Map, reflect.Struct:
		want = "an object"
	}
	if e.Field == "" {
		return fmt.Sprintf("got %.40s, want %s", e.Value, want)
	}
	return fmt.Sprintf("field %.200q: got %.40s, want %s", e.Field, e.Value, want)
}
