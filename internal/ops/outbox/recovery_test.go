package outbox

import (
	"testing"
	"time"

	"github.com/mwqueue/mw/task"
)

func TestRecoveryAfterAnUnconfirmedSubmit(t *testing.T) {
	const day = 24 * time.Hour
	generated := task.Spec{Key: keyPrefix + "x", KeyFor: task.Duration(time.Hour)}
	own, unique := task.Spec{Key: "k"}, task.Spec{Key: "k", Unique: true}
	for name, tt := range map[string]struct {
		spec   task.Spec
		age    time.Duration
		holder task.ID
		want   verdict
	}{
		"never arrived":            {generated, time.Minute, "", send},
		"about to expire":          {generated, time.Hour - time.Second, "", inDoubt},
		"expired, in the history":  {generated, day, "new", delivered},
		"expired and deleted":      {generated, day, "", inDoubt},
		"own key is in use":        {own, day, "new", confirm},
		"own key is free":          {own, day - time.Hour, "", send},
		"unique key is free":       {unique, time.Minute, "", send},
		"unique key is old":        {unique, 2 * time.Hour, "", inDoubt},
		"own key may have expired": {own, day, "", inDoubt},
		"own lifetime":             {task.Spec{Key: "k", KeyFor: task.Duration(2 * day)}, day, "", send},
		"unique task has run":      {unique, time.Minute, "new", delivered},
		"only an older task":       {unique, day, "old", send},
	} {
		if got := decide(&row{spec: tt.spec, wasSent: true, age: tt.age, priorHolder: "old"}, tt.holder); got != tt.want {
			t.Errorf("%s: verdict %d, want %d", name, got, tt.want)
		}
	}
}
