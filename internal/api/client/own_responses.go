package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/mwqueue/mw/internal/api"
)

// This file distinguishes a master's responses from those of a proxy; see docs/guides/http-api.md#proxies. The Python and
// TypeScript packages apply the same rule with tables from the same generator. All three are tested with the examples
// in testdata/own_responses.json.

// errForeign marks a response that no master has sent, except for the statuses that mean an outage, such as 502.
var errForeign = errors.New("not a response of mw's API")

// A success is the form of a route's successful response.
type success struct {
	kind  successKind
	names []string // media types or fields
}

type successKind int

const (
	noContent      successKind = iota + 1 // status 204
	mediaType                             // a download with one of the media types
	frames                                // a stream whose lines pass [isOwnFrame]
	requiredFields                        // a JSON object with one of the fields; a master of another release may lack the others
	optionalFields                        // a JSON object that is empty, or has one of the fields
)

// matchesHead reports whether a status below 300 and a Content-Type can belong to the success.
func (s success) matchesHead(status int, contentType string) bool {
	switch s.kind {
	case noContent:
		return status == http.StatusNoContent
	case mediaType:
		media, _, _ := strings.Cut(contentType, ";")
		return slices.Contains(s.names, strings.TrimSpace(media))
	}
	return true
}

// matchesDocument reports whether valid JSON can be the success. It usually reads only the first field's name.
func (s success) matchesDocument(document []byte) bool {
	d := json.NewDecoder(bytes.NewReader(document))
	if first, _ := d.Token(); first != json.Delim('{') {
		return false
	}
	if !d.More() {
		return s.kind == optionalFields
	}
	for d.More() {
		token, _ := d.Token()
		if name, _ := token.(string); slices.Contains(s.names, name) {
			return true
		}
		if d.Decode(new(json.RawMessage)) != nil {
			break
		}
	}
	return false
}

// ownProblem returns the problem in an error's body, or nil if no master has written it.
func ownProblem(body []byte) *api.Problem {
	p := new(api.Problem)
	if json.Unmarshal(body, p) != nil || !strings.HasPrefix(p.Type, api.ProblemPrefix) {
		return nil
	}
	return p
}

// isOwnFrame reports whether a master can have written a line of a stream.
func isOwnFrame[Item, End any](f api.Frame[Item, End]) bool {
	if f.Error != nil {
		return strings.HasPrefix(f.Error.Type, api.ProblemPrefix)
	}
	return f.Item != nil || f.End != nil
}

type sharedKey struct{}

// sharedIf marks the requests of a context as shared by several calls. A proxy may refuse such a request because of its
// size or because of one call, so [Client.retry] does not repeat it. The caller must continue with smaller requests.
func sharedIf(ctx context.Context, isShared bool) context.Context {
	if !isShared {
		return ctx
	}
	return context.WithValue(ctx, sharedKey{}, true)
}

func isShared(ctx context.Context) bool { return ctx.Value(sharedKey{}) != nil }

// requiresOwnResponse reports whether a proxy's response must not become the result of a request.
func (c *Client) requiresOwnResponse(ctx context.Context) bool { return c.isVerified || isShared(ctx) }
