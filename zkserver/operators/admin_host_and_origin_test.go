package operators

import (
	"net/http/httptest"
	"testing"

	"github.com/rs/zerolog"
)

func TestUnknownHostIsRejected(t *testing.T) {
	h := checkHost(Handler(sample(), "/commands"), "zk1.example.com:8080")
	for host, want := range map[string]int{
		"127.0.0.1:8080": 200, "127.0.0.1": 200, "[::1]:8080": 200, "[::1]": 200, "[fe80::1%25eth0]:8080": 200, "localhost:8080": 200, "LOCALHOST.": 200,
		"zk1.example.com:8080": 200, "": 200,
		"evil.example:8080": 421, "evil.example": 421, "127.0.0.1.evil.example": 421, "localhost.evil.example": 421, "example.com": 421, "[": 421,
	} {
		q := httptest.NewRequest("GET", "/commands/ruok", nil)
		q.Host = host
		w := httptest.NewRecorder()
		h.ServeHTTP(w, q)
		if w.Code != want {
			t.Errorf("%q is answered %d, want %d", host, w.Code, want)
		}
	}
}

func TestOnlyLoopbackListenerChecksHost(t *testing.T) {
	for addr, want := range map[string]int{"127.0.0.1:0": 421, "localhost:0": 421, "0.0.0.0:0": 200, ":0": 200} {
		e, err := Listen(Config{Admin: addr, Metrics: addr}.WithDefaults(), sample(), zerolog.Nop(), zerolog.Nop())
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range []string{"/commands/ruok", "/metrics"} {
			w := httptest.NewRecorder()
			e.servers[0].server.Handler.ServeHTTP(w, httptest.NewRequest("GET", "http://zk1.example.com:8080"+path, nil))
			if w.Code != want {
				t.Errorf("%s on %s: status %d, want %d", path, addr, w.Code, want)
			}
		}
		e.Close()
	}
}

func TestWebPageCannotReset(t *testing.T) {
	for _, tt := range []struct {
		name, host, header, value string
		want                      int
	}{
		{"curl", "zk1.example.com", "User-Agent", "curl/8.5.0", 200},
		{"address bar", "localhost", "Sec-Fetch-Site", "none", 200},
		{"index page", "127.0.0.1", "Sec-Fetch-Site", "same-origin", 200},
		{"another site", "localhost", "Sec-Fetch-Site", "cross-site", 403},
		{"another port", "localhost", "Sec-Fetch-Site", "same-site", 403},
		{"image", "192.0.2.1", "User-Agent", "Mozilla/5.0", 403},
		{"link", "192.0.2.1", "Referer", "http://other.example/", 403},
		{"script", "192.0.2.1", "Origin", "http://other.example", 403},
		{"DNS rebinding", "other.example", "Sec-Fetch-Site", "same-origin", 403},
		{"DNS rebinding with replaced headers", "other.example", "Accept-Language", "", 403},
	} {
		for _, command := range []string{"stat_reset", "srst", "connection_stat_reset", "crst"} {
			src, w := sample(), httptest.NewRecorder()
			q := httptest.NewRequest("GET", "http://"+tt.host+":8080/commands/"+command, nil)
			q.Header.Set(tt.header, tt.value)
			Handler(src, "/commands").ServeHTTP(w, q)
			if resets := src.server + src.conns; w.Code != tt.want || (resets == 1) != (tt.want == 200) {
				t.Errorf("%s, %s: status %d and %d resets, want %d", tt.name, command, w.Code, resets, tt.want)
			}
		}
	}
}

// HEAD requests, as sent by health checks, must not reset statistics.
func TestHeadResetsNothing(t *testing.T) {
	for name, want := range map[string]int{"stat_reset": 405, "srst": 405, "connection_stat_reset": 405, "crst": 405, "stats": 200, "ruok": 200} {
		src, w := sample(), httptest.NewRecorder()
		Handler(src, "/commands").ServeHTTP(w, httptest.NewRequest("HEAD", "/commands/"+name, nil))
		if w.Code != want || src.server+src.conns > 0 {
			t.Errorf("HEAD of %s: status %d, want %d, and %d resets", name, w.Code, want, src.server+src.conns)
		}
		if want == 405 && w.Header().Get("Allow") != "GET" {
			t.Errorf("HEAD of %s allows %q", name, w.Header().Get("Allow"))
		}
	}
}
