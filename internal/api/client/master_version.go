package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/sys/httpguard"
)

// This file decides whether a master has sent a response. The Python and TypeScript packages apply the same rule.
//
// A master marks each response with [httpguard.MasterHeader]. A master of 1.6.0 does not, but each of its responses
// has a Content-Security-Policy that later releases do not send. That policy replaces the mark once the URL has passed
// the version check. Each response is judged by itself, so the rule also holds if a maintenance page appears later, or
// if a load balancer alternates between releases.

// policyOf160 is the Content-Security-Policy of all API responses up to release 1.6.0.
const policyOf160 = "default-src 'none'; sandbox"

// ErrOldMaster means that the master's release is too old for this client. The request was not sent.
var ErrOldMaster = errors.New("older than mw 1.6.0, which this client needs: upgrade the masters first")

// isFromMaster reports whether a master has sent a response from the given URL.
func (c *Client) isFromMaster(base string, h http.Header) bool {
	if isMarked(h) {
		c.accepted.LoadOrStore(base, true)
		return true
	}
	isOld := hasPolicyOf160(h) && c.isAccepted(base)
	if isOld {
		c.oldMasterAt.Store(time.Now().Unix())
	}
	return isOld
}

// HasOldMaster reports whether a master of 1.6.0 has responded in the last minute. It rejects the fields that it lacks.
func (c *Client) HasOldMaster() bool {
	return time.Since(time.Unix(c.oldMasterAt.Load(), 0)) < time.Minute
}

// isAccepted reports whether a supported master has responded at a URL.
func (c *Client) isAccepted(base string) bool {
	_, ok := c.accepted.Load(base)
	return ok
}

func isMarked(h http.Header) bool { return h.Get(httpguard.MasterHeader) != "" }

func hasPolicyOf160(h http.Header) bool {
	for policy := range strings.SplitSeq(strings.Join(h.Values("Content-Security-Policy"), ","), ",") { // A proxy may add its own.
		if strings.TrimSpace(policy) == policyOf160 {
			return true
		}
	}
	return false
}

// checkVersion returns an error unless a request may be sent to a URL. It requests a route that needs no token, and that
// masters have since 1.6.0. A version string would not do, because an embedded master can lack it.
//
// If a proxy refuses that route, the request is sent, and only a marked response counts.
func (c *Client) checkVersion(ctx context.Context, base string) error {
	if c.isAccepted(base) {
		return nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+api.GetSignIn.Path, nil)
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.cfg.Token) // A proxy may require it.
	request.Header.Set(api.WrapErrorsHeader, "true")
	reply, err := c.exchange(request)
	if o, isOutage := errors.AsType[*outage](err); isOutage {
		return &outage{o.err, false}
	}
	if err != nil {
		return err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(io.LimitReader(reply.Body, maxErrorBytes))
	switch p := decodeProblem(body); {
	case err != nil:
		return &outage{err, false}
	case isMarked(reply.Header), hasPolicyOf160(reply.Header) && reply.StatusCode == http.StatusOK && isSignInPage(body):
		c.accepted.Store(base, true)
	case p != nil && errors.Is(p, api.ErrNoRoute):
		return fmt.Errorf("the master at %s is %w", base, ErrOldMaster)
	case p != nil:
		return &outage{p, false}
	case !isRefusal(reply.StatusCode):
		return &outage{foreignOutage(request, reply), false}
	}
	return nil
}

func isSignInPage(body []byte) bool {
	var fields map[string]json.RawMessage
	err := json.Unmarshal(body, &fields)
	delete(fields, "url")
	return err == nil && fields != nil && len(fields) == 0
}
