package submitcmd

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/api"
)

// The body of POST /v1/tasks uses the field names of workflow files.
func TestAPIAcceptsEveryWorkflowField(t *testing.T) {
	known := []string{"here", "export", "input"} // These fields refer to the client's machine.
	known = append(known, "each")                // The field "values" replaces it, and accepts any JSON value.
	for _, f := range reflect.VisibleFields(reflect.TypeFor[api.TaskRequest]()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		known = append(known, name)
	}
	for _, f := range taskFormat().Fields {
		if !slices.Contains(known, f.Name) {
			t.Errorf("api.TaskRequest lacks the field %q", f.Name)
		}
	}
}
