package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mwqueue/mw/internal/api/client"
	"github.com/mwqueue/mw/internal/ops"
	"github.com/mwqueue/mw/submit"
	"github.com/mwqueue/mw/task"
	"github.com/mwqueue/mw/task/array"
	"golang.org/x/sync/errgroup"
)

func echoes(n int) (specs []task.Spec) {
	for i := range n {
		specs = append(specs, task.Spec{Handler: "echo", Payload: []byte(strconv.Itoa(i))})
	}
	return specs
}

// A lossyTransport cuts half of the responses at a random byte, as if the master had been killed.
type lossyTransport struct {
	next http.RoundTripper
	mu   sync.Mutex
	rand *rand.Rand
}

func (l *lossyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := l.next.RoundTrip(r)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && l.rand.IntN(2) == 0 {
		response.Body = &cutBody{response.Body, l.rand.IntN(1 << l.rand.IntN(18))}
	}
	return response, err
}

type cutBody struct {
	io.ReadCloser
	left int
}

func (c *cutBody) Read(p []byte) (int, error) {
	if c.left == 0 {
		return 0, errors.New("connection reset")
	}
	n, err := c.ReadCloser.Read(p[:min(len(p), c.left)])
	c.left -= n
	return n, err
}

// A client alternates between two servers and loses half of the responses. Every submit creates one
// task, and every stream delivers each item once.
func TestClientSurvivesLostResponses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	_, second, _ := f.serve(Config{})
	c := must(client.New(client.Config{
		URL: f.url + "," + second, Token: f.tokens["alice"],
		Transport: &lossyTransport{next: f.http.Transport, rand: rand.New(rand.NewPCG(1, 2))},
	}))
	ctx, specs := t.Context(), echoes(100)
	var g errgroup.Group
	for _, spec := range specs {
		g.Go(func() error {
			ref, err := c.Submit(ctx, spec)
			r, waitErr := c.Wait(ctx, ref)
			if err = cmp.Or(err, waitErr); err != nil || ref.Joined || !bytes.Equal(r.Last.Result, spec.Payload) {
				return fmt.Errorf("task %s: %+v has the result %s: %v", spec.Payload, ref, r.Last.Result, err)
			}
			return nil
		})
	}
	g.Go(func() error {
		var out bytes.Buffer
		_, err := c.Follow(ctx, must(c.Submit(ctx, task.Spec{Shell: "seq 50000"})), submit.Follower{Stdout: &out})
		for i, line := range strings.Fields(out.String()) {
			if line != strconv.Itoa(i+1) {
				return fmt.Errorf("line %d of the output is %s", i+1, line)
			}
		}
		if err != nil || !strings.HasSuffix(out.String(), "\n50000\n") {
			return fmt.Errorf("the output is incomplete: %v", err)
		}
		return nil
	})
	g.Go(func() error {
		s := must(c.SubmitArray(ctx, task.Spec{Handler: "echo", Array: &task.Array{Count: 200}}, submit.Elements{}))
		finished, rows := 0, 0
		must(c.FollowElements(ctx, s, false, func(s ops.Selection) error {
			finished += ops.Count(s.Ranges)
			return nil
		}))
		s.Ranges = []array.Range{{Last: 199}}
		err := c.ElementResults(ctx, s, func(r ops.ElementResult) error {
			if rows++; r.Element != rows-1 {
				return fmt.Errorf("row %d is element %d", rows-1, r.Element)
			}
			return nil
		})
		if err != nil || finished != 200 || rows != 200 {
			return fmt.Errorf("%d elements finished and %d have results: %v", finished, rows, err)
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		t.Fatal(err)
	}
	listed, ended := 0, make(map[task.ID]int)
	for _, err := range c.All(ctx, submit.Query{}) {
		listed += must(1, err)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for e, err := range c.Events(ctx, submit.Cursor{}, true) {
		if err != nil {
			t.Fatalf("only %d of %d tasks have a final event: %v", len(ended), listed, err)
		}
		if e.Event == submit.EventEnded {
			if ended[e.Task]++; ended[e.Task] > 1 {
				t.Errorf("%s ended twice", e.Task)
			}
		}
		if len(ended) == listed {
			break
		}
	}
	if listed != len(specs)+2 {
		t.Errorf("there are %d tasks, want %d", listed, len(specs)+2)
	}
}
