package operators

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/mwqueue/mw/internal/sys/httpguard"
)

// maxRequests limits concurrent HTTP requests. Excess requests get status 503.
const maxRequests = 8

// Handler serves the AdminServer's commands under path, for example /commands.
func Handler(src Source, path string) http.Handler {
	return httpguard.LimitRequests(maxRequests, http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		rest, below := strings.CutPrefix(q.URL.Path, path)
		name := strings.TrimPrefix(rest, "/")
		switch {
		case !below || rest != "" && rest[0] != '/' || strings.Contains(name, "/"):
			http.NotFound(w, q)
			return
		case replacement(name) != "":
			text := fmt.Sprintf("mw does not implement this command; use '%s' instead", replacement(name))
			writeObject(w, http.StatusNotImplemented, object{{"command", name}, {"error", text}})
			return
		case q.Method != http.MethodGet && q.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "AdminServer commands require GET", http.StatusMethodNotAllowed)
			return
		}
		if name == "" {
			writeIndex(w, path)
			return
		}
		if c := commandByName[name]; c != nil && c.reset != nil && !mayReset(w, q) {
			return
		}
		writeObject(w, http.StatusOK, runCommand(name, src))
	}))
}

func writeObject(w http.ResponseWriter, status int, o object) {
	b, err := json.MarshalIndent(o, "", "  ")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(append(b, '\n'))
}

// mayReset reports whether a request may reset statistics, and writes an error response if it may
// not. Requests that a foreign web page may have caused are rejected. HEAD requests are rejected too,
// because health checks send them and HEAD must have no side effects (RFC 9110, section 9.2.1).
// Apache ZooKeeper differs: it resets on HEAD.
func mayReset(w http.ResponseWriter, q *http.Request) bool {
	switch {
	case isFromBrowser(q) && !isFromOwnPage(q):
		http.Error(w, "this request has a web browser's headers, so another site may have caused it: reset statistics with curl", http.StatusForbidden)
	case q.Method != http.MethodGet:
		w.Header().Set("Allow", "GET")
		http.Error(w, "a reset requires GET", http.StatusMethodNotAllowed)
	default:
		return true
	}
	return false
}

// writeIndex lists the commands, as links.
func writeIndex(w http.ResponseWriter, path string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	for _, c := range commands {
		fmt.Fprintf(w, "<a href=\"%s/%s\">%s</a>\n<br/>\n", path, c.name, c.name)
	}
}

// checkHost rejects requests with status 421 unless their Host header names this machine. It
// accepts IP addresses, localhost, the machine's host name, and the host of the listen address
// addr.
//
// This prevents DNS rebinding. A web page can make its own domain resolve to this server in order
// to read the responses, but the browser still sends that domain in the Host header.
func checkHost(to http.Handler, addr string) http.Handler {
	host, _, _ := net.SplitHostPort(addr)
	machine, _ := os.Hostname()
	return http.HandlerFunc(func(w http.ResponseWriter, q *http.Request) {
		if !httpguard.IsHost(q.Host, machine, host) {
			http.Error(w, fmt.Sprintf("unknown host name %.100q: this AdminServer listens on loopback, so use localhost, or set that name in admin.serverAddress or --admin", q.Host), http.StatusMisdirectedRequest)
			return
		}
		to.ServeHTTP(w, q)
	})
}

// isFromBrowser reports whether a request has headers that browsers send. Over plain HTTP, a browser
// sends Sec-Fetch-Site only to loopback addresses, and a page can suppress Origin and Referer. A page
// can change the value of Accept-Language, but cannot remove that header.
func isFromBrowser(q *http.Request) bool {
	for _, name := range []string{"Sec-Fetch-Site", "Origin", "Referer", "Accept-Language"} {
		if _, ok := q.Header[name]; ok {
			return true
		}
	}
	return strings.HasPrefix(q.UserAgent(), "Mozilla/")
}

// isFromOwnPage reports whether a browser's request provably comes from the address bar or from this
// server's index page. Under a DNS name, the origin proves nothing, because of DNS rebinding.
func isFromOwnPage(q *http.Request) bool {
	site := q.Header.Get("Sec-Fetch-Site")
	return (site == "none" || site == "same-origin") && httpguard.IsHost(q.Host)
}
