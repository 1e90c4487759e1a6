package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api"
)

// A versionedMaster is a transport that answers the version checks with the given responses. It repeats the last response.
type versionedMaster struct {
	checks   []cannedResponse
	requests []string
}

func (m *versionedMaster) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != api.GetSignIn.Path {
		m.requests = append(m.requests, "call")
		return newRecorder().Result(), nil
	}
	m.requests = append(m.requests, "check")
	next := m.checks[0]
	if len(m.checks) > 1 {
		m.checks = m.checks[1:]
	}
	if next.Status == 0 {
		return nil, errors.New("connection reset")
	}
	return next.response(), nil
}

func problemResponse(err error) cannedResponse {
	body, _ := json.Marshal(api.NewProblem(err))
	return cannedResponse{Status: http.StatusMultiStatus, Type: api.MediaProblem, Body: string(body)}
}

// signInPage is the body of a supported master's response to the version check.
var signInPage = cannedResponse{Status: http.StatusOK, Type: api.MediaJSON, Body: "{}"}

func TestClientRefusesOnlyOldMasters(t *testing.T) {
	supported, old, reset := signInPage.marked(), problemResponse(api.ErrNoRoute).from160(), cannedResponse{}
	for _, tt := range []struct {
		name     string
		checks   []cannedResponse
		want     string // the requests of two calls
		refusals int
	}{
		{"supported", []cannedResponse{supported}, "check call call", 0},
		{"1.6.0", []cannedResponse{signInPage.from160()}, "check call call", 0},
		{"maintenance page", []cannedResponse{signInPage, supported}, "check check call call", 0},
		{"old", []cannedResponse{old}, "check check", 2},
		{"upgraded", []cannedResponse{old, supported}, "check check call", 1},
		{"old after an outage", []cannedResponse{reset, {Status: http.StatusBadGateway}, old}, "check check check check", 2},
		{"supported after an outage", []cannedResponse{reset, supported}, "check check call call", 0},
		{"other error", []cannedResponse{problemResponse(api.ErrInternal).marked()}, "check call call", 0},
		{"proxy hides the route", []cannedResponse{{Status: http.StatusNotFound, Type: "text/html"}}, "check call call", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			master := &versionedMaster{checks: slices.Clone(tt.checks)}
			c, err := New(Config{URL: "http://master", Transport: master})
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			refusals := 0
			for _, each := range []*Client{c, c.WithToken("other")} {
				err := do(ctx, each, api.Call[api.None, api.None]{Method: "POST", Once: true}, api.None{})
				if err == nil {
					continue
				}
				refusals++
				if !errors.Is(err, ErrOldMaster) || errors.Is(err, coordinator.ErrUnknownOutcome) {
					t.Errorf("%s: %v", tt.name, err)
				}
			}
			if got := strings.Join(master.requests, " "); got != tt.want || refusals != tt.refusals {
				t.Errorf("%s: got the requests %q and %d refusals, want %q and %d", tt.name, got, refusals, tt.want, tt.refusals)
			}
		})
	}
}
