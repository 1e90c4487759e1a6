package client

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/task"
)

func TestRejectedFileMetadataNamesTheRemedy(t *testing.T) {
	err := classify(&api.Problem{Status: http.StatusBadRequest, Detail: `json: unknown field "metadata"`})
	if !strings.Contains(err.Error(), "upgrade the masters") {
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
