package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/data/blobstore"
	"github.com/mwqueue/mw/internal/security/auth"
	"github.com/mwqueue/mw/internal/syntax/jsonfields"
	"github.com/mwqueue/mw/task"
)

var shapePattern = flag.String("shapes", "", "make TestLongLargestBodies send all bodies whose description matches this regexp")

// A shape is a JSON text with one part that can be repeated. A # in that part becomes a counter.
type shape struct{ before, unit, after string }

func (s shape) String() string { return s.before + s.unit + "…" + s.after }

func (s shape) text(size int) []byte {
	text := append(make([]byte, 0, size), s.before...)
	room := size - len(s.after) - len(s.unit) - 10
	if head, tail, counts := strings.Cut(s.unit, "#"); counts {
		for i := int64(100); len(text) < room; i++ {
			text = append(strconv.AppendInt(append(text, head...), i, 10), tail...)
		}
	} else {
		text = append(text, strings.Repeat(s.unit, (room-len(text))/len(s.unit))...)
	}
	return append(bytes.TrimSuffix(text, []byte(",")), s.after...)
}

// largest returns nearly the largest size at which the server still decodes the shape.
func (s shape) largest(t reflect.Type, limit int) int {
	if s.unit == "AAAA" && strings.Contains(s.before, `"handler":"none"`) {
		limit = min(limit, blobstore.MaxValue) // A larger argument is rejected early.
	}
	cost := func(size int) int { return size*costPerByte + int(bodyCost(t, s.text(size))) }
	const sample = 1100 << 10 // Long texts have their own rate.
	if limit <= sample {
		return min(limit, bodyBudget/cost(limit/64)*limit/64*97/100)
	}
	first := cost(sample)
	perByte := float64(cost(sample+sample/8)-first) / (sample / 8)
	return min(limit, int(0.97*(sample+float64(bodyBudget-first)/perByte)))
}

// companions holds the fields that a type needs in order to pass validation. Each alternative yields shapes.
var companions = map[reflect.Type][]string{
	reflect.TypeFor[api.TaskRequest]():    {`"run":"true",`, `"handler":"none",`},
	reflect.TypeFor[task.Spec]():          {`"shell":"true",`, `"handler":"none",`},
	reflect.TypeFor[task.Step]():          {`"name":"a",`},
	reflect.TypeFor[api.ControlRequest](): {`"action":"hold",`},
	reflect.TypeFor[api.JobReport]():      {`"outcome":"done",`},
}

// shapesOf returns a shape for each list, map and text within a type.
func shapesOf(t reflect.Type, before, after string, outer ...reflect.Type) (all []shape) {
	add := func(open, close string, units ...string) {
		for _, unit := range units {
			all = append(all, shape{before + open, unit, close + after})
		}
	}
	if t = jsonfields.Indirect(t); slices.Contains(outer, t) && len(outer) > 3 {
		return nil
	}
	outer = append(slices.Clip(outer), t)
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[api.TaskOrBatch]():
		add("[", "]", "0,", "{},")
		return append(all, shapesOf(t.Elem(), before, after, outer...)...)
	case t == reflect.TypeFor[json.RawMessage]():
		add("[", "]", "1,")
		fallthrough
	case kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		add(`"`, `"`, "AAAA", "<\x7f", `<<<<<<<<<\n`)
	case kind == reflect.Slice:
		add("[", "]", "1,", `"#",`, "{},", "[0,0],")
		all = append(all, shapesOf(t.Elem(), before+"[", "]"+after, outer...)...)
	case kind == reflect.Map:
		add("{", "}", `"a#":"1",`, `"a#":{},`)
		all = append(all, shapesOf(t.Elem(), before+`{"a":`, "}"+after, outer...)...)
	case kind == reflect.Struct:
		add(`{"`, `":1}`, "AAAA")
		fields, alternatives := jsonfields.Of(t), companions[t]
		if alternatives == nil {
			alternatives = []string{""}
		}
		for _, name := range slices.Sorted(maps.Keys(fields)) {
			for _, companion := range alternatives {
				if strings.HasPrefix(companion, `"`+name+`"`) {
					companion = ""
				}
				all = append(all, shapesOf(fields[name], fmt.Sprintf("%s{%s%q:", before, companion, name), "}"+after, outer...)...)
			}
		}
	}
	return all
}

// costliest matches the shapes that need the most memory among those of their routes.
var costliest = regexp.MustCompile(strings.Join([]string{
	`"(specs|members|plan|reports|refs|dependencies|chosen)":\[1,…`, ` \[0,`, `"tasks":\{"a#":\{\}`,
	`^(wait|control)Tasks .*"ids":\["#"`, `^selectElements \{"select":\[1,`,
	`^submitTasks \{"handler":"none","run":"<\x7f`, `^submitWorkflow .*"none","run":"A`, `^reportJobs .*"stdout":"<<`,
}, "|"))

// selectShapes returns the shapes to send to a route. All shapes together take hours.
func selectShapes(route string, all []shape) []shape {
	pattern := costliest
	if *shapePattern != "" {
		pattern = regexp.MustCompile(*shapePattern)
	}
	selected := slices.DeleteFunc(slices.Clone(all), func(s shape) bool {
		isNestedList := strings.Count(s.before, "[") > 1 || strings.Count(s.before, "{") > 2 && s.unit == "1,"
		return !pattern.MatchString(route+" "+s.String()) || pattern == costliest && isNestedList
	})
	if len(selected) == 0 && *shapePattern == "" {
		return all[len(all)-1:]
	}
	return selected
}

// startCappedServer starts an API server in a process that dies if it needs more than 1 GiB.
func startCappedServer(f *fixture) (pid int) {
	listener := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer listener.Close()
	socket := must(listener.File())
	defer socket.Close()
	var log bytes.Buffer
	cmd := exec.CommandContext(f.t.Context(), "sh", "-c", `ulimit -d 1048576 && exec "$0" serve "$1"`, must(os.Executable()), f.queue.addr)
	cmd.ExtraFiles, cmd.Stderr, cmd.Env = []*os.File{socket}, &log, append(os.Environ(), "GOGC=100")
	must(0, cmd.Start())
	f.t.Cleanup(func() {
		if _ = cmd.Wait(); log.Len() > 0 {
			f.t.Errorf("%.5000s", &log)
		}
	})
	f.url = "http://" + listener.Addr().String()
	return cmd.Process.Pid
}

// TestLongLargestBodies sends every route the largest bodies that it decodes, in shapes derived from its type.
func TestLongLargestBodies(t *testing.T) {
	f := newFixture(t)
	id := f.submit("alice", `{"handler":"none","array":"1-3"}`)
	w := f.register(`{"name":"r","handlers":["h"],"ttl":"1h"}`)
	pid := startCappedServer(f)
	for _, op := range f.server.operations {
		body, ok := op.Request.FieldByName("Body")
		if !ok {
			continue
		}
		token, name := "alice", "name"
		switch op.Role {
		case auth.Admin:
			token = "admin"
		case auth.Worker:
			token, name = "worker", string(w.instance)
		}
		path := strings.NewReplacer("{id}", id.Short(), "{name}", name).Replace(op.Path)
		for _, s := range selectShapes(op.Name, shapesOf(body.Type, "", "")) {
			text := s.text(s.largest(body.Type, int(max(op.MaxBody, api.DefaultMaxBody))))
			began := time.Now()
			start, err := f.firstBytes(token, op.Method, path, text)
			if err != nil {
				t.Errorf("%s %s, %d bytes: %v", op.Name, s, len(text), err)
				pid = startCappedServer(f)
				continue
			}
			memory := regexp.MustCompile(`VmData.*`).Find(must(os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))))
			t.Logf("%s %s, %d MiB, %.1f s, %s: %q", op.Name, s, len(text)>>20, time.Since(began).Seconds(), memory, start)
		}
	}
	batch := "[" + strings.Repeat(`{"run":"true"},`, api.MaxBatch-1) + `{"run":"true"}]`
	f.expect(413, "too_large", "alice", "POST /v1/tasks", batch, api.KeyHeader, strings.Repeat("k", 60<<10))
	must(f.firstBytes("admin", "GET", "/v1/tasks", nil))
}

// firstBytes returns the start of a response. It waits while an earlier request still holds the budget.
func (f *fixture) firstBytes(token, method, path string, body []byte) (start []byte, err error) {
	ctx, cancel := context.WithTimeout(f.t.Context(), 5*time.Minute)
	defer cancel()
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for ; ctx.Err() == nil; <-time.After(100 * time.Millisecond) {
		r := must(http.NewRequestWithContext(ctx, method, f.url+path, bytes.NewReader(body)))
		r.Header.Set("Authorization", "Bearer "+f.tokens[token])
		if !strings.HasPrefix(path, "/v1/tasks/") { // A submit with a key also computes digests.
			r.Header.Set(api.KeyHeader, rand.Text())
		}
		response, err := c.Do(r)
		if err != nil { // A refusal can reset the connection during the upload.
			if response, err = c.Get(f.url + api.HealthPath); err != nil {
				return nil, fmt.Errorf("the server has died: %w", err)
			}
			response.Body.Close()
			continue
		}
		start = make([]byte, 170)
		n, _ := io.ReadAtLeast(response.Body, start, 1)
		if response.Body.Close(); response.StatusCode == http.StatusInternalServerError {
			return nil, fmt.Errorf("status 500: %s", start[:n])
		}
		if !bytes.Contains(start, []byte("overloaded")) {
			return start[:n], nil
		}
	}
	return nil, ctx.Err()
}
