package abilities

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwotel"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
)

// The HTTP request has this trace context.
const (
	callerTrace   = "0af7651916cd43dd8448eb211c80319c"
	callerSpan    = "b7ad6b7169203331"
	callerBaggage = "tenant=acme%2Cinc" // It has no space, which the propagator of the Python SDK would change to "+".
)

// expectedTrace shows each span below its parent. Every handler is named after its language, and fails its first
// attempt. Both attempts of the Go task submit the TypeScript child, whose key lets the second attempt reuse it.
const expectedTrace = `POST /orders
  process go, attempt 1, failed
    process typescript, attempt 1, failed
    process typescript, attempt 2
  process go, attempt 2
    process python, attempt 1, failed
    process python, attempt 2
      mw run
      mw wait
`

// A report describes what a handler has observed.
type report struct {
	TaskID  string `json:"taskId"`
	Tenant  string `json:"tenant"`  // from the baggage
	Command string `json:"command"` // TRACEPARENT and BAGGAGE of the command that the handler has submitted
}

func TestOneTraceThroughAllLanguages(t *testing.T) {
	collector := startCollector(t)
	c := startCluster(t)
	start(t, nil, binary, "worker", "--servers="+c.servers, "--label=traces=on", "--traces="+collector.url)
	endpoint := "OTEL_EXPORTER_OTLP_ENDPOINT=" + collector.url
	startTracedGoWorker(t, c, collector.url)
	start(t, append(c.workerEnv(), endpoint), python(t), "-m", "mwqueue", "worker", "traced_task", "--concurrency=1")
	server := start(t, append(c.userEnv(), endpoint, "MW_WORKER_TOKEN="+c.workerToken), "node", compiledTypeScript+"/traced_server.js")

	reports := postOrder(t, server)
	for _, language := range []string{"go", "python", "typescript"} {
		if tenant := reports[language].Tenant; tenant != "acme,inc" {
			t.Errorf("the baggage in %s has the tenant %q, want \"acme,inc\"", language, tenant)
		}
	}

	defer func() { t.Logf("the trace:\n%s", formatTree(collector.spans(), callerSpan, "")) }()
	count := strings.Count(expectedTrace, "\n")
	await(t, "all spans", func() bool { return len(collector.spans()) >= count })
	spans := collector.spans()
	if len(spans) != count || formatTree(spans, callerSpan, "") != expectedTrace {
		t.Errorf("received %d spans, want these %d:\n%s", len(spans), count, expectedTrace)
	}
	for _, s := range spans {
		if s.traceID != callerTrace {
			t.Errorf("%s: trace ID %s, want %s", s.title(), s.traceID, callerTrace)
		}
		if handler, isAttempt := strings.CutPrefix(s.Name, "process "); isAttempt {
			checkAttempt(t, s, handler, reports[handler].TaskID)
		}
		if s.Name == "mw run" {
			if got, want := reports["python"].Command, traceparent(s.id)+" "+callerBaggage; got != want {
				t.Errorf("the command has the trace context %q, want %q", got, want)
			}
		}
	}
}

func startTracedGoWorker(t *testing.T, c *cluster, collectorURL string) {
	exporter := must(otlptracehttp.New(t.Context(), otlptracehttp.WithEndpointURL(collectorURL+"/v1/traces")))
	provider := sdktrace.NewTracerProvider(sdktrace.WithSyncer(exporter))
	t.Cleanup(func() { provider.Shutdown(context.Background()) })

	client := c.workerClient(t)
	client.BeforeSubmit(mwotel.Inject)
	mux := mw.NewMux()
	mux.Use(mwotel.Middleware(provider))

	typescriptChild := mw.Define[mw.None, report]("typescript", mw.Retry(1, shortBackoff))
	pythonChild := mw.Define[mw.None, report]("python", mw.Retry(1, shortBackoff))
	mw.Define[mw.None, map[string]report]("go").Handle(mux, func(ctx context.Context, _ mw.None) (map[string]report, error) {
		reports := map[string]report{"typescript": must(must(typescriptChild.Submit(ctx, client, mw.None{}, mw.Key("once"))).Wait(ctx))}
		if mw.FromContext(ctx).Attempt == 1 {
			return nil, errors.New("try again")
		}
		reports["python"] = call(ctx, client, pythonChild, mw.None{})
		reports["go"] = report{TaskID: mw.FromContext(ctx).ID, Tenant: baggage.FromContext(ctx).Member("tenant").Value()}
		return reports, nil
	})
	background(t, mw.NewWorker(mw.WorkerConfig{Client: client, Mux: mux}).Run)
}

// postOrder sends the request that starts the tasks, and returns their reports by handler.
func postOrder(t *testing.T, server process) (reports map[string]report) {
	listening := regexp.MustCompile(`listening on (\S+)\n`)
	await(t, "the web server", func() bool { return listening.MatchString(server.output()) })
	url := listening.FindStringSubmatch(server.output())[1] + "/orders"

	request := must(http.NewRequestWithContext(timeLimit(t), http.MethodPost, url, nil))
	request.Header.Set("traceparent", traceparent(callerSpan))
	request.Header.Set("baggage", callerBaggage)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	check(json.NewDecoder(response.Body).Decode(&reports))
	return reports
}

// checkAttempt compares the span of an attempt with the form that all libraries share.
func checkAttempt(t *testing.T, s span, handler, taskID string) {
	want := map[string]any{
		"messaging.system":           "mw",
		"messaging.operation.name":   "process",
		"messaging.operation.type":   "process",
		"messaging.destination.name": "default",
		"messaging.message.id":       taskID,
		"mw.handler":                 handler,
		"mw.attempt":                 2,
	}
	var wantStatus string
	var events, wantEvents []string
	if s.failed() {
		wantStatus = map[string]string{"go": "*errors.errorString", "python": "RuntimeError", "typescript": "Error"}[handler]
		want["error.type"] = wantStatus
		want["mw.attempt"] = 1
		wantEvents = []string{"exception: try again"}
	}
	for _, event := range s.Events {
		events = append(events, fmt.Sprintf("%s: %v", event.Name, decodeAttributes(event.Attributes)["exception.message"]))
	}

	if s.Kind != tracepb.Span_SPAN_KIND_CONSUMER {
		t.Errorf("%s: kind %v, want a consumer", s.title(), s.Kind)
	}
	if !maps.Equal(s.attributes, want) {
		t.Errorf("%s: attributes\n%#v, want\n%#v", s.title(), s.attributes, want)
	}
	if got := s.Status.GetMessage(); got != wantStatus {
		t.Errorf("%s: status message %q, want %q", s.title(), got, wantStatus)
	}
	if !slices.Equal(events, wantEvents) {
		t.Errorf("%s: events %q, want %q", s.title(), events, wantEvents)
	}
}

func traceparent(spanID string) string {
	return "00-" + callerTrace + "-" + spanID + "-01"
}

// formatTree formats the descendants of a span, with siblings in alphabetical order.
func formatTree(spans []span, parentID, indent string) string {
	var children []string
	for _, s := range spans {
		if s.parentID == parentID {
			children = append(children, indent+s.title()+"\n"+formatTree(spans, s.id, indent+"  "))
		}
	}
	slices.Sort(children)
	return strings.Join(children, "")
}

func (s span) title() string {
	title := s.Name
	if strings.HasPrefix(title, "process ") {
		title += fmt.Sprint(", attempt ", s.attributes["mw.attempt"])
	}
	if s.failed() {
		title += ", failed"
	}
	return title
}

func (s span) failed() bool {
	return s.Status.GetCode() == tracepb.Status_STATUS_CODE_ERROR
}
