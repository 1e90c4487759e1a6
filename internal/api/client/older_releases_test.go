package client

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
)

func TestRejectedFileMetadataNamesTheRemedy(t *testing.T) {
	err := classify(&api.Problem{Status: http.StatusBadRequest, Detail: `json: unknown field "metadata"`})
	if !strings.Contains(err.Error(), "upgrade the masters") {
		t.Error(err)
	}
}

func TestRejectedHandlerFilterNamesTheRemedy(t *testing.T) {
	err := classify(&api.Problem{Status: http.StatusBadRequest, Detail: `unknown query parameter "handler"`})
	if !strings.Contains(err.Error(), "upgrade the masters") || !MayLackHandlerFilter(err) {
		t.Error(err)
	}
}

func TestOlderMasterReceivesWarningsAsText(t *testing.T) {
	var received string
	report := api.JobReport{Warnings: []task.Warning{{Code: "a", Message: "first"}, {Code: "b", Message: "second"}}}
	err := withWarningCodes(report, func(r api.JobReport) error {
		if r.Warnings != nil {
			return errors.New(`reports: unknown field "warnings"`)
		}
		received = r.Warning
		return nil
	})
	if err != nil || received != "first; second" {
		t.Errorf("the master received %q, with the error %v", received, err)
	}
}

func TestCallOmitsItsKeyIfAnOlderMasterHasNoRoom(t *testing.T) {
	// This is the response of release 1.4.0.
	detail := "the master is overloaded; try again later: too many requests had idempotency keys in the last 24 hours"
	call := &callState{route: api.Route(api.RetryTask), id: "call"}
	ctx := context.WithValue(t.Context(), callStateKey{}, call)
	for _, want := range []string{"call", ""} {
		header := make(http.Header)
		identifyCall(ctx, call.route, "/", header)
		if header.Get(api.KeyHeader) != want {
			t.Errorf("the key is %q, want %q", header.Get(api.KeyHeader), want)
		}
		call.record(&outage{err: errors.New(detail)}, time.Now())
	}
}
