package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"time"

	"github.com/mwqueue/mw"
)

// A Page is the argument of one Visit task.
type Page struct {
	Crawl string // names the crawl; a new crawl visits all pages again
	URL   string
}

// Visit is the task kind that fetches one page. Its result is the number of same-site links on the
// page.
var Visit = mw.Define[Page, int]("visit",
	mw.Timeout(time.Minute), mw.Retry(3, mw.Backoff{First: time.Minute, Max: time.Hour}))

// A Crawler runs Visit tasks.
type Crawler struct {
	Queue *mw.Client
	Web   *http.Client
}

// Mux returns the handlers for a crawler's worker.
func (c *Crawler) Mux() *mw.Mux {
	mux := mw.NewMux()
	Visit.Handle(mux, c.visit)
	return mux
}

// Submit submits a Visit task. An idempotency key ensures that each page is visited once per crawl.
func (c *Crawler) Submit(ctx context.Context, p Page) error {
	_, err := Visit.Submit(ctx, c.Queue, p, mw.Key("visit "+p.Crawl+" "+p.URL))
	return err
}

func (c *Crawler) visit(ctx context.Context, p Page) (links int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, p.URL, nil)
	if err != nil {
		return 0, mw.Permanent(err)
	}
	resp, err := c.Web.Do(request)
	if err != nil {
		return 0, err // retried according to Visit's retry policy
	}
	defer resp.Body.Close()
	switch {
	case resp.StatusCode == http.StatusTooManyRequests:
		return 0, mw.Snooze(retryDelay(resp)) // being rate limited does not use up a retry
	case resp.StatusCode >= 500:
		return 0, mw.RetryAfter(retryDelay(resp), errors.New(resp.Status))
	case resp.StatusCode >= 400:
		return 0, mw.Permanent(errors.New(resp.Status))
	}
	text, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err != nil {
		return 0, err
	}
	for _, link := range linksOf(resp.Request.URL, text) {
		if err := c.Submit(ctx, Page{p.Crawl, link}); err != nil {
			return 0, fmt.Errorf("submit %s: %w", link, err)
		}
		links++
	}
	return links, nil
}

// retryDelay returns the response's Retry-After delay, or ten minutes if it has none.
func retryDelay(resp *http.Response) time.Duration {
	if seconds, err := strconv.Atoi(resp.Header.Get("Retry-After")); err == nil && seconds > 0 {
		return time.Duration(seconds) * time.Second
	}
	return 10 * time.Minute
}

var href = regexp.MustCompile(`<a\s[^>]*href="([^"]+)"`)

// linksOf returns a page's links to the same site.
func linksOf(page *url.URL, text []byte) (links []string) {
	for _, m := range href.FindAllSubmatch(text, -1) {
		link, err := page.Parse(string(m[1]))
		if err != nil || link.Host != page.Host || link.Scheme != page.Scheme {
			continue
		}
		link.Fragment = ""
		links = append(links, link.String())
	}
	return links
}
