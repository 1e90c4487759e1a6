package server

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
)

// BenchmarkSubmit compares single submits from 16 HTTP connections with those from 16 native
// clients. The tasks are held, so that running them does not compete for the CPU.
func BenchmarkSubmit(b *testing.B) {
	f := newFixture(b)
	var keys atomic.Int64
	native := func(keyed bool) func() func() {
		return func() func() {
			c := must(submit.Open(submit.Config{Coordinator: f.queue.Coordinator()}))
			b.Cleanup(func() { c.Close() })
			return func() {
				spec := task.Spec{Handler: "echo", Held: true}
				if keyed {
					spec.Key = fmt.Sprint(keys.Add(1))
				}
				must(c.Submit(b.Context(), spec))
			}
		}
	}
	overHTTP := func(keyed bool) func() func() {
		return func() func() {
			c := &http.Client{Transport: new(http.Transport)}
			return func() {
				r := must(http.NewRequest("POST", f.url+"/v1/tasks", strings.NewReader(`{"handler":"echo","hold":true}`)))
				if r.Header.Set("Authorization", "Bearer "+f.tokens["alice"]); keyed {
					r.Header.Set("Idempotency-Key", fmt.Sprint(keys.Add(1)))
				}
				response := must(c.Do(r))
				if text := must(io.ReadAll(response.Body)); response.Body.Close() != nil || response.StatusCode != 201 {
					panic(string(text))
				}
			}
		}
	}
	rate := func(connect func() func()) float64 {
		const connections, duration = 16, time.Second
		var wg sync.WaitGroup
		var sent atomic.Int64
		began := time.Now()
		for range connections {
			send := connect()
			wg.Go(func() {
				for ; time.Since(began) < duration; sent.Add(1) {
					send()
				}
			})
		}
		wg.Wait()
		return float64(sent.Load()) / time.Since(began).Seconds()
	}
	var direct, plain, keyed float64
	for b.Loop() {
		direct, plain, keyed = direct+rate(native(false)), plain+rate(overHTTP(false)), keyed+rate(overHTTP(true))
	}
	directKeyed := rate(native(true)) // It runs last, because a second client with keys makes the server pause more often.
	b.ReportMetric(direct/float64(b.N), "native/s")
	b.ReportMetric(plain/direct, "http/native")
	b.ReportMetric(keyed/direct, "keyed-http/native")
	b.ReportMetric(keyed/float64(b.N)/directKeyed, "keyed-http/keyed-native")
}
