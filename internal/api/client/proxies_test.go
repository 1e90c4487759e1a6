package client

import (
	"context"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/httpguard"
)

// A cannedResponse is the response of a proxy, unless it has a master's headers.
type cannedResponse struct {
	Status     int
	Type, Body string
	Header     http.Header
}

func (c cannedResponse) response() *http.Response {
	header := http.Header{"Content-Type": {c.Type}}
	maps.Copy(header, c.Header)
	return &http.Response{StatusCode: c.Status, Status: http.StatusText(c.Status), Header: header, Body: io.NopCloser(strings.NewReader(c.Body))}
}

// marked returns the response as a master sends it.
func (c cannedResponse) marked() cannedResponse {
	c.Header = http.Header{httpguard.MasterHeader: {"true"}}
	return c
}

// from160 returns the response as a master of 1.6.0 sends it, through a proxy that adds a policy.
func (c cannedResponse) from160() cannedResponse {
	c.Header = http.Header{"Content-Security-Policy": {policyOf160, "frame-ancestors 'self'"}}
	return c
}

// newRecorder returns a recorder for a master's response.
func newRecorder() *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	httpguard.Mark(w.Header())
	return w
}

// A scriptedURL is a transport that answers the version check, and then the calls in order. It repeats the last response.
type scriptedURL struct {
	check cannedResponse
	calls []cannedResponse
}

func (s *scriptedURL) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == api.GetSignIn.Path {
		return s.check.response(), nil
	}
	next := s.calls[0]
	if len(s.calls) > 1 {
		s.calls = s.calls[1:]
	}
	return next.response(), nil
}

// callsOfEachForm has a call for each form of response.
var callsOfEachForm = map[string]func(context.Context, *Client) error{
	"empty":    func(ctx context.Context, c *Client) error { return c.RevokeToken(ctx, "bob") },
	"document": func(ctx context.Context, c *Client) error { _, err := c.WhoAmI(ctx); return err },
	"stream": func(ctx context.Context, c *Client) error {
		_, err := stream(ctx, c, api.WaitTasks, fixed(api.Body[api.WaitRequest]{}), func(api.Waited) error { return nil })
		return err
	},
	"download": func(ctx context.Context, c *Client) error {
		return download(ctx, c, api.GetResult, api.ResultRequest{}, func(io.Reader) error { return nil })
	},
}

// anySuccess has the form of a success of each call.
var anySuccess = cannedResponse{Status: http.StatusOK, Type: api.MediaJSON, Body: `{"end":{}}`}

func callWith(t *testing.T, url scriptedURL, call func(context.Context, *Client) error) (err error) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := New(Config{URL: "http://proxy.invalid", Transport: &url})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = call(ctx, c)
	})
	return err
}

func TestUnmarkedResponseIsNoAnswer(t *testing.T) {
	rejection := problemResponse(auth.ErrUnauthenticated)
	pages := append([]cannedResponse{anySuccess, rejection, {Status: http.StatusNoContent}}, proxyPages...)
	for name, call := range callsOfEachForm {
		for _, page := range pages {
			for _, check := range []cannedResponse{signInPage.marked(), signInPage.from160(), anySuccess} {
				err := callWith(t, scriptedURL{check, []cannedResponse{page}}, call)
				_, isProblem := errors.AsType[*api.Problem](err)
				if err == nil || isProblem || !strings.Contains(err.Error(), httpguard.MasterHeader) {
					t.Errorf("%s after the check %+v, with %+v: %v", name, check, page, err)
				}
			}
		}
	}
}

func TestCallOutlastsAMaintenancePage(t *testing.T) {
	for name, call := range callsOfEachForm {
		for _, check := range []cannedResponse{signInPage.marked(), signInPage.from160()} {
			for _, success := range []cannedResponse{anySuccess.marked(), anySuccess.from160()} {
				url := scriptedURL{check, []cannedResponse{anySuccess, anySuccess, success}}
				if err := callWith(t, url, call); err != nil {
					t.Errorf("%s with %+v: %v", name, url, err)
				}
			}
		}
	}
}

func TestPolicyOf160CountsOnlyAfterTheVersionCheck(t *testing.T) {
	for _, check := range []cannedResponse{signInPage, anySuccess.from160(), {Status: http.StatusNotFound}} {
		if callWith(t, scriptedURL{check, []cannedResponse{anySuccess.from160()}}, callsOfEachForm["empty"]) == nil {
			t.Errorf("the call has succeeded after the check %+v", check)
		}
	}
}
