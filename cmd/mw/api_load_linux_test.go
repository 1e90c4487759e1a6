package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/testing/clustertest"
	"github.com/mwqueue/mw/zkserver/certs/certstest"
	"golang.org/x/sync/errgroup"
)

var (
	apiWaiters  = flag.Int("api.waiters", 0, "make TestAPIWaitersMemory hold this many waiting connections")
	apiRequests = flag.Int("api.requests", 1500, "the number of mutated requests in TestLongAPIUnderMemoryCap")
)

// An apiMaster is an "mw master" process with its own "mw server" and no workers.
type apiMaster struct {
	t     *testing.T
	pid   int
	addr  string
	token string
	tls   *tls.Config // nil for plain HTTP
	http  *http.Client
}

// startAPIMaster starts the processes. The limit is the master's RLIMIT_DATA in KiB, or "unlimited".
func startAPIMaster(t *testing.T, limit string, useTLS bool) *apiMaster {
	address := func() string {
		a, err := clustertest.HoldAddress()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(a.Release)
		return a.String()
	}
	servers, dir, m := address(), t.TempDir(), &apiMaster{t: t, addr: address()}
	env := append(os.Environ(), "MW_SERVERS="+servers, "MW_ACCESS=none", "MW_CONNECT_TIMEOUT=1m", "HOME="+dir, "MW_DATA="+dir)
	start := func(args ...string) int {
		var log bytes.Buffer
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env, cmd.Stderr = env, &log
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if _ = cmd.Wait(); strings.Contains(log.String(), "panic") || strings.Contains(log.String(), "fatal error") {
				t.Errorf("%v: %.4000s", args, &log)
			}
		})
		return cmd.Process.Pid
	}
	start("mw", "server", "--listen", servers, "--data", dir+"/server")
	args := []string{"sh", "-c", `ulimit -d "$0" && exec "$@"`, limit, "mw", "master", "--api-listen", m.addr}
	if useTLS {
		ca := certstest.NewIssuer(t, "ca")
		if err := os.WriteFile(dir+"/api.pem", certstest.PEM(t, ca.Issue(t, certstest.Server("api"))), 0o600); err != nil {
			t.Fatal(err)
		}
		args, m.tls = append(args, "--api-cert", dir+"/api.pem"), &tls.Config{RootCAs: ca.Pool()}
	}
	m.pid, m.http = start(args...), &http.Client{Transport: &http.Transport{TLSClientConfig: m.tls, MaxIdleConnsPerHost: 16}, Timeout: time.Minute}
	t.Cleanup(m.http.CloseIdleConnections)
	create := exec.Command("mw", "token", "create", "alice")
	create.Env = env
	token, err := create.Output()
	if err != nil {
		t.Fatal(err)
	}
	m.token = strings.TrimSpace(string(token))
	for deadline := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		status, text, err := m.send("POST /v1/tasks", strings.NewReader(`{"handler":"none","array":"1-3"}`))
		if status == http.StatusCreated {
			return m
		}
		if time.Now().After(deadline) {
			t.Fatalf("the API is not ready: %s %v", text, err)
		}
	}
}

func (m *apiMaster) send(line string, body io.Reader) (status int, text []byte, err error) {
	method, target, _ := strings.Cut(line, " ")
	scheme := map[bool]string{false: "http://", true: "https://"}[m.tls != nil]
	r, err := http.NewRequestWithContext(m.t.Context(), method, scheme+m.addr+target, body)
	if err != nil {
		return 0, nil, err
	}
	r.Header.Set("Authorization", "Bearer "+m.token)
	response, err := m.http.Do(r)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	return response.StatusCode, text, err
}

// dial opens a connection and sends the header of a request.
func (m *apiMaster) dial(line string, length int) (conn net.Conn, err error) {
	if m.tls != nil {
		conn, err = tls.Dial("tcp", m.addr, m.tls)
	} else {
		conn, err = net.Dial("tcp", m.addr)
	}
	if err == nil {
		_ = conn.SetDeadline(time.Now().Add(3 * time.Minute))
		_, err = fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: mw\r\nAuthorization: Bearer %s\r\nContent-Length: %d\r\n\r\n", line, m.token, length)
	}
	return conn, err
}

// memory returns a field of the master's /proc/PID/status, such as VmRSS, in MB.
func (m *apiMaster) memory(field string) float64 {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", m.pid))
	match := regexp.MustCompile(field + `:\s*(\d+) kB`).FindSubmatch(status)
	if match == nil {
		m.t.Fatal("the master has exited")
	}
	kB, _ := strconv.ParseFloat(string(match[1]), 64)
	return kB * 1024 / 1e6
}

// Each connection waits for its own task. The peak includes the arrival of all waiters and the delivery of
// all results.
func TestAPIWaitersMemory(t *testing.T) {
	n := *apiWaiters
	if n == 0 {
		t.Skip("takes a minute; run it with -api.waiters 10000")
	}
	for _, kind := range []string{"get", "stream", "get-tls", "stream-tls"} {
		t.Run(kind, func(t *testing.T) {
			m := startAPIMaster(t, "unlimited", strings.HasSuffix(kind, "tls"))
			var ids []string
			for len(ids) < n {
				var out api.Submitted
				_, text, _ := m.send("POST /v1/tasks", strings.NewReader("["+strings.Repeat(`{"handler":"none"},`, 99)+`{"handler":"none"}]`))
				if json.Unmarshal(text, &out) != nil || len(out.Tasks) == 0 {
					t.Fatalf("submit: %s", text)
				}
				for _, ref := range out.Tasks {
					ids = append(ids, ref.ID.Short())
				}
			}
			before, conns := m.memory("VmRSS"), make([]net.Conn, n)
			var g errgroup.Group
			g.SetLimit(500)
			for i := range conns {
				g.Go(func() (err error) {
					line, body := "GET /v1/tasks/"+ids[i]+"?wait=10m", ""
					if strings.HasPrefix(kind, "stream") {
						line, body = "POST /v1/tasks/wait", `{"ids":[`+ids[i]+`]}`
					}
					if conns[i], err = m.dial(line, len(body)); err == nil {
						t.Cleanup(func() { conns[i].Close() })
						_, err = io.WriteString(conns[i], body)
					}
					return err
				})
			}
			if err := g.Wait(); err != nil {
				t.Fatal(err)
			}
			<-time.After(6 * time.Second) // This is the measured period. It includes keep-alive lines.
			waiting := m.memory("VmRSS") - before
			for batch := range slices.Chunk(ids, api.MaxBatch) {
				if status, text, err := m.send("POST /v1/tasks/control", strings.NewReader(`{"action":"cancel","ids":[`+strings.Join(batch, ",")+`]}`)); status/100 != 2 {
					t.Fatalf("cancel: %s %v", text, err)
				}
			}
			for i, conn := range conns {
				response, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					t.Fatalf("waiter %d: %v", i, err)
				}
				if text, err := io.ReadAll(response.Body); err != nil || !bytes.Contains(text, []byte(`"state":"cancelled"`)) {
					t.Fatalf("waiter %d: %s %v", i, text, err)
				}
			}
			peak := m.memory("VmHWM") - before
			t.Logf("%d waiters: the master's RSS grew from %.0f MB by %.0f MB while they waited, and by %.0f MB at its peak", n, before, waiting, peak)
			if limit := 200 * float64(max(n, 10_000)) / 10_000; peak >= limit {
				t.Errorf("the peak exceeds %.0f MB", limit)
			}
		})
	}
}

// validRequests are the seeds for mutation. No worker exists, so no mutated command runs.
var validRequests = [][2]string{
	{"POST /v1/tasks", `{"run":"true","env":{"A":"b"},"retries":2,"backoff":"1s..2s","mem":"1G","after":[0],"timeout":"1m","at":"2030-01-01T00:00:00Z"}`},
	{"POST /v1/tasks", `[{"handler":"h","run":{"a":[1,2]}},{"run":["echo","x"],"need":{"gpus":1},"stdin":"x"}]`},
	{"POST /v1/tasks", `{"run":"echo {a}","values":[{"a":1},{"a":"b"}],"jobs":2}`},
	{"POST /v1/tasks", `{"handler":"h","array":"1-5,9","after-each":0,"max-fails":1}`},
	{"POST /v1/workflows", `{"params":{"P":1},"tasks":{"a":{"run":"true"},"b":{"run":"echo $MW_ITEM","each-from":"a"}}}`},
	{"POST /v1/specs", `{"specs":[{"shell":"true","on_failure":{"shell":"true"},"needs":{"cpus":2}}]}`},
	{"POST /v1/tasks/lookup", `{"ids":[0,"1","task-0000000002"]}`},
	{"POST /v1/tasks/0/elements/results", `{"positions":[[0,2]]}`},
	{"PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","zone":"UTC","task":{"run":"true"}}`},
	{"PUT /v1/secrets/KEY", `{"value":"hunter22"}`},
	{"GET /v1/tasks?state=waiting&limit=3&cursor=5", ``},
	{"GET /v1/tasks/0/elements?limit=2", ``},
	{"GET /v1/tasks/0/output?element=1&stream=stderr", ``},
}

var (
	jsonValue     = regexp.MustCompile(`"[^"]*"|\d+`)
	unusualValues = []string{`null`, `-1`, `1e999`, `9223372036854775807`, `""`, `"\u0000"`, `"../.."`, `[]`, `{}`, `[[null]]`, `true`, `"1-999999999"`, `"` + strings.Repeat("é", 5000) + `"`}
)

func mutate(random *rand.Rand, text string) string {
	at, values := random.IntN(len(text)+1), jsonValue.FindAllStringIndex(text, -1)
	switch kind := random.IntN(8); {
	case kind == 0:
		return text[:at]
	case kind == 1 || len(values) == 0:
		return text[:at] + string([]byte{byte(random.IntN(256))}) + text[at:]
	}
	v := values[random.IntN(len(values))]
	return text[:v[0]] + unusualValues[random.IntN(len(unusualValues))] + text[v[1]:]
}

// A master with 1 GiB of memory answers mutated and oversized requests without a server error.
func TestLongAPIUnderMemoryCap(t *testing.T) {
	t.Parallel()
	m := startAPIMaster(t, strconv.Itoa(1<<20), false)
	var mu sync.Mutex // protects statuses and slowest
	statuses, slowest := make(map[int]int), time.Duration(0)
	record := func(status int, began time.Time) {
		mu.Lock()
		defer mu.Unlock()
		if statuses[status]++; status/100 == 4 {
			slowest = max(slowest, time.Since(began))
		}
	}
	var g errgroup.Group
	g.SetLimit(8)
	random := rand.New(rand.NewPCG(1, 2))
	for range *apiRequests {
		r := validRequests[random.IntN(len(validRequests))]
		line, body := r[0], mutate(random, r[1])
		if path, query, ok := strings.Cut(line, "?"); ok {
			line, body = path+"?"+strings.ReplaceAll(url.PathEscape(mutate(random, query)), "%3B", ";"), ""
		}
		g.Go(func() error {
			began := time.Now()
			status, text, err := m.send(line, strings.NewReader(body))
			if record(status, began); err != nil || status >= 500 {
				return fmt.Errorf("%s %.300s: %d %.300s %v", line, body, status, text, err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}

	const large = 40 << 20
	for _, r := range []struct {
		name, line, first, repeated string
		size                        int
	}{
		{"10 GiB", "POST /v1/tasks", `{"run":"`, "x", 10 << 30},
		{"a long command", "POST /v1/tasks", `{"run":"`, "x", large},
		{"many objects", "POST /v1/tasks", `[`, "{},", large},
		{"many values", "POST /v1/tasks", `{"handler":"h","values":[`, "0,", large},
		{"deep nesting", "POST /v1/tasks", `{"handler":"h","run":`, "[", 1 << 20},
		{"many IDs", "POST /v1/tasks/wait", `{"ids":[`, "1,", 15 << 20},
		{"a long secret", "PUT /v1/secrets/KEY", `{"value":"`, "x", large},
		{"a long URL", "GET /v1/tasks?name=" + strings.Repeat("x", 100<<10), "", "x", 0},
	} {
		for range 4 { // Concurrent copies exceed the budget, so that some get status 503.
			g.Go(func() error {
				began := time.Now()
				conn, err := m.dial(r.line, r.size)
				if err != nil {
					return err
				}
				defer conn.Close()
				go func() { // It ends when the connection is closed.
					chunk := []byte(strings.Repeat(r.repeated, 64<<10))
					_, err := io.WriteString(conn, r.first)
					for left := r.size - len(r.first); left > 0 && err == nil; left -= len(chunk) {
						_, err = conn.Write(chunk[:min(len(chunk), left)])
					}
				}()
				response, err := http.ReadResponse(bufio.NewReader(conn), nil)
				if err != nil {
					return fmt.Errorf("%s: %w", r.name, err)
				}
				if record(response.StatusCode, began); response.StatusCode/100 != 4 && response.Header.Get("Retry-After") == "" {
					return fmt.Errorf("%s: %s", r.name, response.Status)
				}
				return nil
			})
		}
	}
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	if status, text, err := m.send("POST /v1/tasks", strings.NewReader(`{"run":"true"}`)); status != http.StatusCreated {
		t.Errorf("a valid request afterwards: %s %v", text, err)
	}
	t.Logf("statuses: %v; slowest 4xx: %v; the master's peak RSS: %.0f MB", statuses, slowest, m.memory("VmHWM"))
}
