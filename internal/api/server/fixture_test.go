package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/sys/httpguard"
	"github.com/mwqueue/mw/internal/testing/testenv"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/worker"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "guard" {
		os.Exit(worker.RunGuard(os.Stdin, os.Stdout))
	}
	if len(os.Args) == 3 && os.Args[1] == "report" { // Like "mw report".
		must(io.WriteString(must(net.Dial("unixgram", os.Getenv("MW_REPORT"))), os.Args[2]))
		return
	}
	if len(os.Args) == 3 && os.Args[1] == "serve" { // An API server on an inherited socket.
		cfg := Config{Coordinator: testQueue{addr: os.Args[2]}.Coordinator(), Listener: must(net.FileListener(os.NewFile(3, "api")))}
		panic(must(New(cfg)).Run(context.Background()))
	}
	testenv.Reset()
	m.Run()
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A fixture is a queue with one worker and one API server. Its HTTP client checks every response,
// and every accepted request, against the OpenAPI document.
type fixture struct {
	t      testing.TB
	queue  testQueue
	server *Server
	url    string
	http   *http.Client
	tokens map[string]string // by name
}

// background runs a component until the test ends or the returned function is called.
func background(t testing.TB, run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { _ = run(ctx) })
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func newFixture(t testing.TB) *fixture { return newFixtureWithStore(t, t.TempDir()) }

// newFixtureWithStore is like newFixture. If the store's directory is "", the cluster has no blob store.
func newFixtureWithStore(t testing.TB, store string) *fixture {
	f := &fixture{t: t, tokens: make(map[string]string)}
	f.queue = startQueue(t, store, worker.Config{
		Slots: 8, Guard: []string{must(os.Executable()), "guard"},
		Handlers: map[string]worker.Handler{
			"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return nil, t.SetResult(t.Payload) },
			"fail": func(_ context.Context, t worker.Task) ([]byte, error) { return nil, fmt.Errorf("%s", t.Payload) },
		},
	})
	f.server, f.url, _ = f.serve(Config{})
	f.http = &http.Client{Transport: &validator{t: t, server: f.server, next: &http.Transport{DisableKeepAlives: true}}}
	for _, token := range []auth.Token{
		{Name: "alice", Role: auth.User}, {Name: "bob", Role: auth.User}, {Name: "admin", Role: auth.Admin},
		{Name: "viewer", Owner: "alice", Role: auth.Viewer}, {Name: "worker", Owner: "alice", Role: auth.Worker},
	} {
		f.tokens[token.Name] = must(f.server.tokens.CreateToken(t.Context(), token))
	}
	return f
}

// serve starts another API server.
func (f *fixture) serve(cfg Config) (s *Server, url string, stop func()) {
	cfg.Coordinator, cfg.Listener = f.queue.Coordinator(), must(net.Listen("tcp", "127.0.0.1:0"))
	s = must(New(cfg))
	return s, "http://" + cfg.Listener.Addr().String(), background(f.t, s.Run)
}

func (f *fixture) client(token string) *client.Client {
	return must(client.New(client.Config{URL: f.url, Token: f.tokens[token], Transport: f.http.Transport}))
}

// A reply is a complete response.
type reply struct {
	*http.Response
	text string
}

// open sends a request such as "GET /v1/tasks". The headers are pairs of a name and a value.
func (f *fixture) open(token, line, body string, headers ...string) *http.Response {
	method, target, _ := strings.Cut(line, " ")
	r := must(http.NewRequestWithContext(f.t.Context(), method, f.url+target, strings.NewReader(body)))
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+f.tokens[token])
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return must(f.http.Do(r))
}

func (f *fixture) send(token, line, body string, headers ...string) reply {
	r := f.open(token, line, body, headers...)
	defer r.Body.Close()
	return reply{r, string(must(io.ReadAll(r.Body)))}
}

// expect sends a request, and checks the response's status and a part of its text.
func (f *fixture) expect(status int, part, token, line, body string, headers ...string) reply {
	f.t.Helper()
	r := f.send(token, line, body, headers...)
	if r.StatusCode != status || !strings.Contains(r.text, part) {
		f.t.Errorf("%s %.200s as %s: got %d %.500s\nwant %d with %q", line, body, token, r.StatusCode, r.text, status, part)
	}
	return r
}

func (f *fixture) submit(token, body string) task.ID {
	f.t.Helper()
	var out api.Submitted
	if r := f.send(token, "POST /v1/tasks", body); json.Unmarshal([]byte(r.text), &out) != nil || out.ID == "" {
		f.t.Fatalf("submit %s: %s", body, r.text)
	}
	return out.ID
}

// run submits a task and waits for it.
func (f *fixture) run(token, body string) task.ID {
	f.t.Helper()
	id := f.submit(token, body)
	f.expect(200, `"ended"`, token, "GET /v1/tasks/"+id.Short()+"?wait=1m", "")
	return id
}

// await polls until a condition holds.
func (f *fixture) await(what string, holds func() bool) {
	f.t.Helper()
	for deadline := time.Now().Add(time.Minute); !holds(); <-time.After(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// A validator is a transport that checks requests and responses against the OpenAPI document.
type validator struct {
	t      testing.TB
	server *Server
	next   http.RoundTripper
}

// contract holds the OpenAPI document, which is the same for all servers.
var contract struct {
	sync.Mutex
	document map[string]any
	compiler *jsonschema.Compiler
}

// schemaAt returns the schema at a path in the document. It returns nil for content without a schema.
func (v *validator) schemaAt(path ...string) (*jsonschema.Schema, error) {
	contract.Lock()
	defer contract.Unlock()
	if contract.compiler == nil {
		text := must(api.OpenAPI(v.server.operations, "test"))
		contract.document, contract.compiler = must(jsonschema.UnmarshalJSON(bytes.NewReader(text))).(map[string]any), jsonschema.NewCompiler()
		contract.compiler.AssertFormat()
		if err := contract.compiler.AddResource("mem:openapi.json", contract.document); err != nil {
			return nil, err
		}
	}
	at, pointer := contract.document, "mem:openapi.json#"
	for _, name := range path {
		if at, _ = at[name].(map[string]any); at == nil {
			return nil, fmt.Errorf("the document lacks %q", path)
		}
		pointer += "/" + strings.NewReplacer("/", "~1", "{", "%7B", "}", "%7D").Replace(name)
	}
	if at["schema"] == nil {
		return nil, nil
	}
	return contract.compiler.Compile(pointer + "/schema")
}

func (v *validator) check(data []byte, path ...string) {
	schema, err := v.schemaAt(path...)
	if schema != nil {
		var value any
		if value, err = jsonschema.UnmarshalJSON(bytes.NewReader(data)); err == nil {
			err = schema.Validate(value)
		}
	}
	if err != nil {
		v.t.Errorf("%q: %v\n%.1000s", path, err, data)
	}
}

func (v *validator) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := v.next.RoundTrip(r)
	if err == nil && response.Header.Get(httpguard.MasterHeader) == "" {
		v.t.Errorf("the response to %s %s lacks %s", r.Method, r.URL.Path, httpguard.MasterHeader)
	}
	_, pattern := v.server.mux.Handler(r)
	if err != nil || r.URL.Path == api.OpenAPIPath || pattern == "/" && response.StatusCode < 400 { // The path has a proxy's prefix.
		return response, err
	}
	method, path, _ := strings.Cut(strings.ReplaceAll(pattern, "...}", "}"), " ")
	operation, media := []string{"paths", path, strings.ToLower(method)}, response.Header.Get("Content-Type")
	where := append(operation[:3:3], "responses", strconv.Itoa(response.StatusCode))
	if response.StatusCode >= 400 || response.StatusCode == http.StatusMultiStatus { // the default response
		where = []string{"components", "responses", "Problem"}
	} else if r.ContentLength > 0 && r.Header.Get("Content-Type") != api.MediaBytes {
		body := bytes.TrimPrefix(must(io.ReadAll(must(r.GetBody()))), []byte("\ufeff"))
		v.check(body, append(operation, "requestBody", "content", api.MediaJSON)...)
	}
	if response.StatusCode != http.StatusNoContent {
		where = append(where, "content", media)
	}
	lines := &lineChecker{ReadCloser: response.Body, check: func(line []byte) { v.check(line, where...) }}
	schema, err := v.schemaAt(where...)
	if err != nil {
		v.t.Error(err)
	}
	if schema == nil && media != api.MediaEvents { // The body is not JSON, and may have many lines.
		return response, nil
	}
	if media == api.MediaEvents {
		at := slices.IndexFunc(v.server.operations, func(op api.Operation) bool { return op.Method+" "+op.Path == pattern })
		lines.check = func(line []byte) {
			if data, ok := bytes.CutPrefix(line, []byte("data: ")); ok && bytes.Contains(data, []byte(`"cursor"`)) {
				v.checkEvent(v.server.operations[at].Event, data)
			}
		}
	}
	response.Body = lines
	return response, nil
}

func (v *validator) checkEvent(name string, data []byte) {
	contract.Lock()
	defer contract.Unlock()
	schema := must(contract.compiler.Compile("mem:openapi.json#/components/schemas/" + name))
	if err := schema.Validate(must(jsonschema.UnmarshalJSON(bytes.NewReader(data)))); err != nil {
		v.t.Errorf("event %s: %v", data, err)
	}
}

// A lineChecker passes each complete line of a body to a function as it is read.
type lineChecker struct {
	io.ReadCloser
	check   func([]byte)
	pending []byte
}

func (l *lineChecker) Read(p []byte) (int, error) {
	n, err := l.ReadCloser.Read(p)
	for l.pending = append(l.pending, p[:n]...); ; {
		line, rest, found := bytes.Cut(l.pending, []byte("\n"))
		if !found {
			return n, err
		}
		if l.pending = rest; len(line) > 0 {
			l.check(line)
		}
	}
}
