package server

import (
	"fmt"
	"net/http"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/policy/unversioned"
)

// specVersion returns the version of the specs that a workflow request is converted to. It is 0, which stands for
// version 1, only for a Python client of 1.6.0, so that its workflows and their idempotency keys survive a rolling upgrade.
func specVersion(r *http.Request, w api.Workflow) (int, error) {
	switch {
	case w.Version == 1:
		return 0, unversioned.ErrVersion1
	case w.Version != 0 && w.Version != 2:
		return 0, fmt.Errorf(`"version" is %d, but this master supports only 2`, w.Version)
	}
	for name, step := range w.Tasks {
		if step.Script != "" {
			return 0, fmt.Errorf("%.80s: %w", name, unversioned.ErrScript)
		}
	}
	if w.Version == 0 && w.Defaults == nil && w.Params == nil && hasPythonHeaders(r) { // That client has neither field.
		return 0, nil
	}
	return 2, nil
}

// hasPythonHeaders reports whether a request has the headers of mw's Python library. Unlike other HTTP clients, it sends
// no User-Agent, refuses compression, and identifies the call of each POST request. Later releases state the version.
func hasPythonHeaders(r *http.Request) bool {
	identifiesCall := r.Method != http.MethodPost || r.Header.Get(api.CallHeader) != ""
	return r.UserAgent() == "" && r.Header.Get("Accept-Encoding") == "identity" && identifiesCall
}
