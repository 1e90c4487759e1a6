package conformance

import (
	"reflect"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/internal/security/auth"
)

// faultedTypes lists the types whose methods need rows, each with the methods that change nothing.
var faultedTypes = []struct {
	name     string
	methods  reflect.Type
	readOnly string
}{
	{"Queue", reflect.TypeFor[ops.Queue](), `
		Close ResolveDependencies AwaitCancel
		List All Matching Lookup TaskWithKey Describe Payload Outcome Distinct Explain PendingReason Running Events
		Wait WaitWithRetries Result ResultValue Progress Follow Output Peek AttemptOutput Files SaveFiles
		Select Elements ElementCounts ElementFailures ElementValue ElementResults ElementRows MergedResults
		ElementOutputs LiveOutput FollowElements WaitElements Steps FindSteps Uploads Journal JournalValue PublishedState Stream
		StoreHealth BlobStore VerifyStore MissingInputs ReadFiles ElementFiles
		Summary Servers Leads Monitor Workers Nodes Usage Queues Limits Owners Audit
		Schedules Schedule Secrets AllSecrets WebhookHosts WebhookDeliveries`},
	{"Tokens", reflect.TypeFor[auth.Tokens](), "Tokens"},
	{"Registry", reflect.TypeFor[*enroll.Registry](), "Connect Sessions Close Hosts Tokens Assigned UnlistedWorkers AccountMode IsUnused"},
}

// withoutRow is the one writing method that the axis cannot run. It writes no znode, but reconfigures an ensemble, and
// a trial has a single server in memory.
const withoutRow = "Registry.EnsureMember"

func TestEveryWritingMethodHasAFaultRow(t *testing.T) {
	listed := make(map[string]bool)
	for _, r := range rows {
		for _, name := range r.covers {
			listed[name] = true
		}
	}
	if listed[withoutRow] {
		t.Errorf("%s has a row: remove the exception", withoutRow)
	}
	listed[withoutRow] = true
	for _, typ := range faultedTypes {
		for name := range strings.FieldsSeq(typ.readOnly) {
			listed[typ.name+"."+name] = true
		}
		for method := range typ.methods.Methods() {
			name := typ.name + "." + method.Name
			if !listed[name] {
				t.Errorf("%s has no row on the axis of faults: add a row, or list the method as read-only", name)
			}
			delete(listed, name)
		}
	}
	for name := range listed {
		t.Errorf("%s is listed, but is not a method", name)
	}
}
