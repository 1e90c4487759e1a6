package web_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/api/web"
)

func newPage(t *testing.T) (page *web.Page, keys *[]string) {
	t.Helper()
	keys = new([]string)
	page, err := web.New(web.Config{
		Coordinator: coordinator.Config{Servers: []string{"127.0.0.1:1"}}, // These tests never connect to this address.
		Addr:        "127.0.0.1:80",
		Tell:        func(address string) { *keys = append(*keys, strings.TrimPrefix(address, "http://127.0.0.1:80")) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { page.Close() })
	return page, keys
}

func serve(page http.Handler, r *http.Request, cookies []*http.Cookie) *http.Response {
	r.Host = "127.0.0.1:80"
	for _, c := range cookies {
		r.AddCookie(c)
	}
	w := httptest.NewRecorder()
	page.ServeHTTP(w, r)
	return w.Result()
}

func TestKeyAdmitsOneBrowser(t *testing.T) {
	page, keys := newPage(t)
	get := func(path string, cookies []*http.Cookie) *http.Response {
		return serve(page, httptest.NewRequest(http.MethodGet, path, nil), cookies)
	}
	if r := get("/", nil); r.StatusCode != http.StatusUnauthorized {
		t.Errorf("without a key: %s", r.Status)
	}
	if r := get("/?key=wrong", nil); r.StatusCode != http.StatusUnauthorized || len(r.Cookies()) > 0 {
		t.Errorf("with a wrong key: %s", r.Status)
	}
	first := (*keys)[0]
	entered := get(first, nil)
	cookies := entered.Cookies()
	if entered.StatusCode != http.StatusSeeOther || len(cookies) != 1 || !cookies[0].HttpOnly || cookies[0].SameSite != http.SameSiteStrictMode {
		t.Fatalf("with the key: %s, cookies %v", entered.Status, cookies)
	}
	if r := get("/", cookies); r.StatusCode != http.StatusOK || !strings.Contains(r.Header.Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("with the cookie: %s %v", r.Status, r.Header)
	}
	if r := get(first, nil); r.StatusCode != http.StatusUnauthorized {
		t.Errorf("with the same key again: %s", r.Status)
	}
	if r := get(first, cookies); r.StatusCode != http.StatusSeeOther {
		t.Errorf("with the same key and the cookie: %s", r.Status)
	}
	if len(*keys) != 2 || get((*keys)[1], nil).StatusCode != http.StatusSeeOther {
		t.Errorf("login with the next key failed; keys: %q", *keys)
	}
}

func TestUnauthorizedRequestsAreRejected(t *testing.T) {
	page, keys := newPage(t)
	cookies := serve(page, httptest.NewRequest(http.MethodGet, (*keys)[0], nil), nil).Cookies()
	const action = `{"action":"cancel","ids":[1]}`
	for _, tt := range []struct {
		name, method, path, kind string
		header                   [2]string
		cookies                  []*http.Cookie
		want                     int
	}{
		{name: "nobody", method: "GET", path: "/page/tree", want: 401},
		{name: "action without a session", method: "POST", path: "/v1/tasks/control", kind: "application/json", want: 401},
		{name: "cross-site read", method: "GET", path: "/page/tree", header: [2]string{"Sec-Fetch-Site", "cross-site"}, cookies: cookies, want: 403},
		{name: "read from another port", method: "GET", path: "/v1/tasks/search", header: [2]string{"Sec-Fetch-Site", "same-site"}, cookies: cookies, want: 403},
		{name: "action from another port", method: "POST", path: "/v1/tasks/control", kind: "application/json", header: [2]string{"Sec-Fetch-Site", "same-site"}, cookies: cookies, want: 403},
		{name: "action from another origin", method: "POST", path: "/v1/tasks/control", kind: "application/json", header: [2]string{"Origin", "http://127.0.0.1:81"}, cookies: cookies, want: 403},
		{name: "submit", method: "POST", path: "/v1/tasks", kind: "application/json", cookies: cookies, want: 403},
	} {
		r := httptest.NewRequest(tt.method, tt.path, strings.NewReader(action))
		r.Header.Set("Content-Type", tt.kind)
		if tt.header[0] != "" {
			r.Header.Set(tt.header[0], tt.header[1])
		}
		resp := serve(page, r, tt.cookies)
		if body, _ := io.ReadAll(resp.Body); resp.StatusCode != tt.want {
			t.Errorf("%s: %s %s, want %d", tt.name, resp.Status, body, tt.want)
		}
	}
}
