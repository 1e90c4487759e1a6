package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/mwqueue/mw/internal/sys/httpguard"
)

// This file classifies the responses that no master has sent; see docs/guides/http-api.md#proxies.

// errForeign marks a response that no master has sent, except for the statuses that mean an outage, such as 502.
var errForeign = errors.New("not a response of mw's API, because it lacks the header " + httpguard.MasterHeader)

// ErrProxyLimit means that a proxy has rejected a request as too large.
var ErrProxyLimit = errors.New("raise the proxy's limit on request bodies, such as nginx's client_max_body_size")

// foreignError returns the error for a response that no master has sent. It is an outage, unless a proxy has refused
// the request. With a verified URL, only a refusal of its size is final.
func (c *Client) foreignError(request *http.Request, reply *http.Response, body []byte) error {
	status := reply.StatusCode
	if isOutageStatus(status) {
		return &outage{foreignOutage(request, reply), true}
	}
	err := fmt.Errorf("%s, which is %w", describeReply(request, reply), errForeign)
	switch {
	case status == http.StatusRequestEntityTooLarge:
		return fmt.Errorf("%w: %w", err, ErrProxyLimit)
	case !isRefusal(status) || c.isVerified:
		return &outage{err, !isRefusal(status) || status < http.StatusBadRequest} // A redirect can follow an effect.
	case bytes.Contains(body, []byte("HTTPS")) && request.URL.Scheme == "http":
		return fmt.Errorf("%w: use https:// in the URL", err)
	}
	return fmt.Errorf("%w: check the URL", err)
}

// isOutageStatus reports whether a proxy's status means that no master is available.
func isOutageStatus(status int) bool {
	switch status {
	case http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout, http.StatusTooManyRequests:
		return true
	}
	return false
}

// isRefusal reports whether a status means that a server does not serve a request, as at a wrong URL.
func isRefusal(status int) bool {
	isTemporary := status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
	return status >= 300 && status < 500 && !isTemporary
}

// foreignOutage describes a proxy's response to any request. It does not wrap [errForeign], because sending less cannot help.
func foreignOutage(request *http.Request, reply *http.Response) error {
	return fmt.Errorf("%s, which is %v", describeReply(request, reply), errForeign)
}

func describeReply(request *http.Request, reply *http.Response) string {
	return fmt.Sprintf("%s://%s responded with %q", request.URL.Scheme, request.URL.Host, reply.Status)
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
