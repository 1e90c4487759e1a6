package soak

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/security/caller"
)

// An object is the JSON body of a request.
type object = map[string]any

// A user plays one scenario. After the first error, its methods do nothing, so a scenario needs no
// error handling.
type user struct {
	*load
	ctx   context.Context
	owner string
	n     int    // the scenario's serial number
	key   string // unique to the scenario
	err   error
}

func (u *user) failf(format string, args ...any) {
	if u.err == nil {
		u.err = fmt.Errorf(format, args...)
	}
}

// until repeats try until it succeeds.
func (u *user) until(try func() error) {
	if u.err == nil {
		u.err = retry(u.ctx, try)
	}
}

// call sends a request to random masters until the response is not a temporary error. The status
// must be 2xx or in the list "also".
func (u *user) call(method, path string, body any, also ...int) (response []byte) {
	var status int
	u.until(func() (err error) {
		status, response, err = u.send(method, path, body)
		if err == nil && (status == http.StatusBadGateway || status == http.StatusServiceUnavailable) {
			err = fmt.Errorf("%s %s: status %d: %s", method, path, status, response)
		}
		return err
	})
	if status/100 != 2 && !slices.Contains(also, status) {
		u.failf("%s %s: status %d: %s", method, path, status, response)
	}
	return response
}

func (u *user) send(method, path string, body any) (status int, response []byte, err error) {
	var data []byte
	if body != nil {
		if data, err = json.Marshal(body); err != nil {
			return 0, nil, err
		}
	}
	ctx, cancel := context.WithTimeout(u.ctx, 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, u.c.apis[rand.IntN(len(u.c.apis))]+"/v1"+path, bytes.NewReader(data))
	if err != nil {
		return 0, nil, err
	}
	req.Header.Set("Authorization", "Bearer "+u.tokens[u.owner])
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	response, err = io.ReadAll(resp.Body)
	return resp.StatusCode, response, err
}

// field returns a string field of a JSON response.
func (u *user) field(response []byte, name string) string {
	var fields object
	err := json.Unmarshal(response, &fields)
	value, ok := fields[name].(string)
	if !ok {
		u.failf("no field %q in %s (%v)", name, response, err)
	}
	return value
}

// submit submits a task or a workflow, and returns its ID. It adds an idempotency key, so that the
// request can be repeated.
func (u *user) submit(task object) string {
	if task["key"] == nil {
		task["key"] = caller.NewCallKey() // It leaves with the history, so the number of keys reaches a plateau.
	}
	path := "/tasks"
	if task["tasks"] != nil {
		path = "/workflows"
	}
	return u.field(u.call("POST", path, task), "id")
}

// await waits for a task's final state, which must be in the list "want".
func (u *user) await(id string, want ...string) (state string) {
	if u.err != nil {
		return ""
	}
	var response []byte
	for finished := false; !finished; {
		next := u.call("GET", "/tasks/"+id+"?wait=20s", nil)
		var task struct{ Ended time.Time }
		if err := cmp.Or(u.err, json.Unmarshal(next, &task)); err != nil {
			u.err = fmt.Errorf("wait for %s: %w; last response: %s", id, err, response)
			return ""
		}
		response, finished = next, !task.Ended.IsZero()
	}
	if state = u.field(response, "state"); !slices.Contains(want, state) {
		u.failf("%s is %s, want %v: %s", id, state, want, response)
	}
	return state
}

// expect waits for a task to succeed, and compares one of its resources, such as "result".
func (u *user) expect(id, resource, want string) {
	u.await(id, "done")
	if got := strings.TrimSpace(string(u.call("GET", "/tasks/"+id+"/"+resource, nil))); got != want {
		u.failf("the %s of %s is %.200q, want %.200q", resource, id, got, want)
	}
}

// cli repeats an mw command until it succeeds.
func (u *user) cli(args ...string) (out string) {
	if u.err == nil {
		out, u.err = u.c.cliUntilSuccess(u.ctx, "", args...)
	}
	return out
}

// cliWithToken is like [user.cli], but the command uses the API with the owner's token.
func (u *user) cliWithToken(args ...string) (out string) {
	env := []string{"HOME=" + u.c.path("inputs"), "MW_URL=" + strings.Join(u.c.apis, ","), "MW_TOKEN=" + u.tokens[u.owner]}
	u.until(func() (err error) {
		out, err = u.c.cliWithEnv(u.ctx, env, "", args...)
		return err
	})
	return out
}

// mark returns the path of a file in which the scenario's commands record that they ran.
func (u *user) mark() string { return u.c.path("marks/" + u.key) }

// awaitMark waits until the mark has content, and returns its distinct lines.
func (u *user) awaitMark() []string {
	var lines []string
	u.until(func() error {
		text, err := os.ReadFile(u.mark())
		if lines = strings.Fields(string(text)); err == nil && len(lines) == 0 {
			err = fmt.Errorf("%s is empty", u.mark())
		}
		return err
	})
	return slices.Compact(slices.Sorted(slices.Values(lines)))
}
