package client

import (
	"net/http"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

func TestRejectedFileMetadataNamesTheRemedy(t *testing.T) {
	err := classify(&api.Problem{Status: http.StatusBadRequest, Detail: `json: unknown field "metadata"`})
	if !strings.Contains(err.Error(), "upgrade the masters") {
		t.Error(err)
	}
}
