package worker_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mwqueue/mw/worker"
)

func TestAttemptsAreInTheTraceOfTheirTask(t *testing.T) {
	t.Parallel()
	for name, carrier := range map[string]string{
		"variable": `"env":{"TRACEPARENT":"%s"},"labels":{"trace/traceparent":"other","trace/baggage":"other"}`,
		"label":    `"labels":{"trace/traceparent":"%s"}`,
	} {
		t.Run(name, func(t *testing.T) { testTrace(t, carrier) })
	}
}

func testTrace(t *testing.T, carrier string) {
	t.Parallel()
	type span struct{ TraceID, SpanID, ParentSpanID, Name string }
	spans := make(chan span, 10)
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			ResourceSpans []struct{ ScopeSpans []struct{ Spans []span } }
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", r.URL, err)
			return
		}
		for _, s := range body.ResourceSpans[0].ScopeSpans[0].Spans {
			spans <- s
		}
	}))
	defer collector.Close()
	cfg, p := serverAndDriver(t)
	r := startWorker(t, worker.Config{Coordinator: cfg, Slots: 1, Traces: collector.URL})
	inst := p.instance("w1")
	const trace, parent = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"
	var printed string
	for _, flags := range []string{"00", "01"} { // flags 00 means not sampled
		id := p.submit(`{"shell":"echo $TRACEPARENT$BAGGAGE",` + fmt.Sprintf(carrier, "00-"+trace+"-"+parent+"-"+flags) + "}")
		p.assign(inst, id, "")
		a, _ := p.attempt(id, 1)
		printed = strings.TrimSpace(string(a.Stdout))
		if got := printed == "00-"+trace+"-"+parent+"-00"; got != (flags == "00") {
			t.Errorf("flags %s: the command has TRACEPARENT=%s", flags, printed)
		}
	}
	r.drain()
	if err := r.wait(t); err != nil {
		t.Error(err)
	}
	wait, run := <-spans, <-spans
	if wait.Name != "mw wait" || wait.TraceID != trace || wait.ParentSpanID != parent {
		t.Errorf("first span: %+v", wait)
	}
	if run.Name != "mw run" || run.ParentSpanID != parent || printed != "00-"+trace+"-"+run.SpanID+"-01" {
		t.Errorf("second span: %+v, the command had %s", run, printed)
	}
	if len(spans) > 0 {
		t.Errorf("%d more spans", len(spans))
	}
}
