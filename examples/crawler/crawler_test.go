package main

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw"
	"github.com/mwqueue/mw/mwtest"
)

// A site is a fake http.RoundTripper that serves pages from a map, keyed by path.
type site struct {
	pages  map[string]string
	refuse func(path string) (status int, retryAfter string) // optional; a nonzero status replaces the normal response
	visits []string
}

func (s *site) RoundTrip(r *http.Request) (*http.Response, error) {
	s.visits = append(s.visits, r.URL.Path)
	text, found := s.pages[r.URL.Path]
	resp := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(text)), Request: r}
	if !found {
		resp.StatusCode = http.StatusNotFound
	}
	if s.refuse != nil {
		if status, after := s.refuse(r.URL.Path); status != 0 {
			resp.StatusCode = status
			resp.Header.Set("Retry-After", after)
		}
	}
	resp.Status = fmt.Sprint(resp.StatusCode, " ", http.StatusText(resp.StatusCode))
	return resp, nil
}

// crawl starts a single-slot crawler at the site's first page, and then calls the test function.
func crawl(t *testing.T, s *site, test func(t *testing.T, q *mwtest.Queue)) {
	synctest.Test(t, func(t *testing.T) {
		q := mwtest.New(t, nil)
		c := &Crawler{Queue: q.Client(), Web: &http.Client{Transport: s}}
		q.StartWorker(c.Mux(), func(cfg *mw.WorkerConfig) { cfg.Slots = 1 })
		if err := c.Submit(t.Context(), Page{"test", "http://site/"}); err != nil {
			t.Fatal(err)
		}
		test(t, q)
	})
}

func TestEachPageIsVisitedOnce(t *testing.T) {
	s := &site{pages: map[string]string{
		"/":  `<a href="/a">a</a> <a href="b#part">b</a> <a href="http://elsewhere/">no</a>`,
		"/a": `<a href="/">home</a> <a href="/b">b</a> <a href="/gone">c</a>`,
		"/b": `<a class="x" href="/a">a</a> <a href="/gone">c</a>`,
	}}
	crawl(t, s, func(t *testing.T, q *mwtest.Queue) {
		q.Drain()
		if want := []string{"/", "/a", "/b", "/gone"}; !slices.Equal(s.visits, want) {
			t.Errorf("visited %v, want %v", s.visits, want)
		}
		failed := q.Failed()
		if len(failed) != 1 || failed[0].Message != "404 Not Found" || failed[0].Attempts != 1 {
			t.Errorf("failed: %v", failed)
		}
	})
}

// Repeated 429 responses with a Retry-After of one hour do not use up retries.
func TestCrawlerHonorsRetryAfter(t *testing.T) {
	s := &site{pages: map[string]string{"/": ""}}
	s.refuse = func(string) (int, string) {
		if len(s.visits) <= 10 {
			return http.StatusTooManyRequests, "3600"
		}
		return 0, ""
	}
	crawl(t, s, func(t *testing.T, q *mwtest.Queue) {
		start := time.Now()
		q.Drain()
		if took := time.Since(start).Round(time.Minute); took != 10*time.Hour || len(s.visits) != 11 {
			t.Errorf("%d visits in %v, want 11 in ten hours", len(s.visits), took)
		}
		if failed := q.Failed(); len(failed) > 0 {
			t.Errorf("failed: %v", failed)
		}
	})
}

func TestCrawlerGivesUpAfterServerErrors(t *testing.T) {
	s := &site{refuse: func(string) (int, string) { return http.StatusBadGateway, "" }}
	crawl(t, s, func(t *testing.T, q *mwtest.Queue) {
		q.Advance(25 * time.Minute)
		if len(s.visits) != 3 {
			t.Errorf("%d visits in 25 minutes, want one every ten", len(s.visits))
		}
		q.Drain()
		failed := q.Failed()
		if len(failed) != 1 || failed[0].Message != "502 Bad Gateway" || failed[0].Attempts != 4 {
			t.Errorf("failed: %v", failed)
		}
	})
}

// A crawler dies while it fetches a page. Only that page is visited again.
func TestCrawlContinuesAfterWorkerDeath(t *testing.T) {
	s := &site{pages: map[string]string{"/": `<a href="/a">a</a> <a href="/b">b</a>`, "/a": "", "/b": ""}}
	s.refuse = func(path string) (int, string) {
		if path == "/a" && len(s.visits) == 2 {
			time.Sleep(time.Minute)
		}
		return 0, ""
	}
	crawl(t, s, func(t *testing.T, q *mwtest.Queue) {
		q.Advance(time.Second)
		q.KillWorker()
		q.Drain()
		if want := []string{"/", "/a", "/a", "/b"}; !slices.Equal(s.visits, want) {
			t.Errorf("visited %v, want %v", s.visits, want)
		}
	})
}
