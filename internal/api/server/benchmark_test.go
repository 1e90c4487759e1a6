package server

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"runtime/debug"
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
	native := func() func() {
		c := must(submit.Open(submit.Config{Coordinator: f.queue.Coordinator()}))
		b.Cleanup(func() { c.Close() })
		return func() { must(c.Submit(b.Context(), task.Spec{Handler: "echo", Held: true})) }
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
		const connections, each = 16, 500
		var wg sync.WaitGroup
		began := time.Now()
		for range connections {
			send := connect()
			wg.Go(func() {
				for range each {
					send()
				}
			})
		}
		wg.Wait()
		return connections * each / time.Since(began).Seconds()
	}
	var direct, plain, keyed float64
	for b.Loop() {
		direct, plain, keyed = direct+rate(native), plain+rate(overHTTP(false)), keyed+rate(overHTTP(true))
	}
	b.ReportMetric(direct/float64(b.N), "native/s")
	b.ReportMetric(plain/direct, "http/native")
	b.ReportMetric(keyed/direct, "keyed-http/native")
}

// BenchmarkWaiters measures the memory of connections that wait for different tasks. The figure
// includes the clients' sockets and the coordination server's watches.
func BenchmarkWaiters(b *testing.B) {
	const waiters = 9_500 // Both ends of every connection fit within a limit of 20,000 open files.
	f := newFixture(b)
	specs := echoes(waiters)
	for i := range specs {
		specs[i].Held = true
	}
	refs := must(f.server.queue.SubmitMany(b.Context(), specs))
	inUse := func() float64 {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return float64(m.Sys-m.HeapReleased) / 1e6
	}
	for b.Loop() {
		debug.FreeOSMemory()
		before := inUse()
		var conns []net.Conn
		for _, ref := range refs {
			conn := must(net.Dial("tcp", strings.TrimPrefix(f.url, "http://")))
			fmt.Fprintf(conn, "GET /v1/tasks/%s?wait=10m HTTP/1.1\r\nHost: mw\r\nAuthorization: Bearer %s\r\n\r\n", ref.ID, f.tokens["alice"])
			conns = append(conns, conn)
		}
		peak := 0.0
		for end := time.Now().Add(20 * time.Second); time.Now().Before(end) || f.server.active.Load() < waiters; <-time.After(time.Second) {
			peak = max(peak, inUse())
		}
		b.ReportMetric((peak-before)*10_000/waiters, "MB/10000-waiters")
		for _, conn := range conns {
			conn.Close()
		}
	}
}
