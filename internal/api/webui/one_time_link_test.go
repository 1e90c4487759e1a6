package webui_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/mwqueue/mw/internal/api/webui"
)

func TestLinkSignsInOnce(t *testing.T) {
	var links []string
	failure := errors.New("no server")
	page := webui.NewOneTimeLink(webui.OneTimeLinkConfig{
		Addr: "127.0.0.1:1", APIURL: "https://mw:7181",
		Announce: func(link string) { links = append(links, link) },
		SignIn:   func(context.Context) (string, error) { return "secret", failure },
	})
	want := func(link string, status int, location string) {
		t.Helper()
		w := httptest.NewRecorder()
		page.ServeHTTP(w, httptest.NewRequest(http.MethodGet, link, nil))
		if w.Code != status || w.Header().Get("Location") != location || w.Header().Get("Set-Cookie") != "" {
			t.Errorf("%s: got %d %v, want %d to %q", link, w.Code, w.Header(), status, location)
		}
	}
	want(links[0], 503, "")
	failure = nil
	want("/?key=", 303, "https://mw:7181/")
	want("/?key=wrong", 401, "")
	want("/v1/tasks", 404, "")
	want(links[0], 303, "https://mw:7181/#token=secret")
	want(links[0], 401, "")
	want(links[1], 303, "https://mw:7181/#token=secret")
}
