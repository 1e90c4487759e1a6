package outbox

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mwqueue/mw/task"
)

func TestRowKeepsItsTask(t *testing.T) {
	spec := task.Spec{Key: "sync-7", Unique: true, Handler: "sync", Payload: []byte(`{"join":1}`)}
	for _, want := range []Task{{Spec: spec}, {Spec: spec, Join: true}} {
		text := want.encode()
		if got, err := parseTask(text); err != nil || !reflect.DeepEqual(got, want) || !strings.HasPrefix(text, specPrefix(spec.Key)) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
	if text := (Task{Spec: spec}).encode(); text != string(spec.Encode()) {
		t.Errorf("an older relay cannot read %s", text)
	}
}
