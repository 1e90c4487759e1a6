package operators

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"
)

func TestHTTPErrorsUseStructuredLog(t *testing.T) {
	var log bytes.Buffer
	httpErrors(zerolog.New(&log)).Print("http: Accept error: too many open files; retrying in 5ms")
	if want := `{"level":"warn","err":"http: Accept error: too many open files; retrying in 5ms",`; !strings.HasPrefix(log.String(), want) {
		t.Errorf("log is %q, want %q", log.String(), want)
	}
	e, err := Listen(Config{Admin: "127.0.0.1:0"}, sample(), zerolog.Nop(), zerolog.New(&log))
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	if e.servers[0].server.ErrorLog == nil {
		t.Error("the AdminServer writes plain lines to stderr")
	}
}

func TestOptionalEndpointInUseIsAWarning(t *testing.T) {
	taken, err := Listen(Config{Admin: "127.0.0.1:0"}, sample(), zerolog.Nop(), zerolog.Nop())
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	addr := taken.Admin.String()
	var log bytes.Buffer
	e, err := Listen(Config{Admin: addr, AdminMayFail: true, Metrics: addr, MetricsMayFail: true}, sample(), zerolog.New(&log), zerolog.Nop())
	if err != nil || e.Admin != nil || e.Metrics != nil {
		t.Errorf("AdminServer at %v, metrics at %v, error %v; want all nil", e.Admin, e.Metrics, err)
	}
	if text := log.String(); !strings.Contains(text, "no AdminServer: ") || !strings.Contains(text, "address already in use") {
		t.Errorf("log is %q", text)
	}
	e, err = Listen(Config{Metrics: addr, MetricsMayFail: true}, sample(), zerolog.New(&log), zerolog.Nop())
	if err != nil || e.Metrics != nil || !strings.Contains(log.String(), "no metrics: ") {
		t.Errorf("metrics at %v, %v; the log is %q", e.Metrics, err, log.String())
	}
	for _, c := range []Config{{Admin: addr, MetricsMayFail: true}, {Metrics: addr, AdminMayFail: true}} {
		if _, err := Listen(c, sample(), zerolog.Nop(), zerolog.Nop()); err == nil {
			t.Errorf("%+v: no error", c)
		}
	}
}
