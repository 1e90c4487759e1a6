// Package httpguard provides the middleware that protects all of mw's HTTP pages and APIs.
//
//	http.Server{Handler: httpguard.LimitRequests(100, httpguard.CheckHost(routes, advertised))}
//
// LimitRequests limits concurrent requests. CheckHost prevents DNS rebinding attacks.
package httpguard

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
)

// CheckHost forwards only requests whose Host header refers to this server: an IP address,
// localhost, the machine's host name, or the host of one of addrs. Each of addrs is a name or
// "host:port", and the first is the advertised address. Other requests get status 421.
//
// This prevents DNS rebinding. A malicious web page can make its own domain resolve to this server
// and read the responses as same-origin, but the browser still sends that domain in the Host
// header.
func CheckHost(next http.Handler, addrs ...string) http.Handler {
	names := addrs
	if name, err := os.Hostname(); err == nil {
		names = append([]string{name}, addrs...)
	}
	hint := "or localhost"
	if len(addrs) > 0 {
		hint = "localhost or " + addrs[0]
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if IsHost(r.Host, names...) {
			next.ServeHTTP(w, r)
			return
		}
		http.Error(w, fmt.Sprintf("unknown host name %.100q: use this server's IP address, %s", hostOf(r.Host), hint),
			http.StatusMisdirectedRequest)
	})
}

// IsHost reports whether a request's Host header, with or without a port, is an IP address,
// localhost or the host of one of addrs. An empty header is accepted, because only HTTP/1.0
// requests omit it, and browsers do not use HTTP/1.0.
func IsHost(host string, addrs ...string) bool {
	if host == "" {
		return true
	}
	host = hostOf(host)
	ip, _, _ := strings.Cut(host, "%") // strip an IPv6 zone
	if net.ParseIP(ip) != nil || strings.EqualFold(host, "localhost") {
		return true
	}
	for _, addr := range addrs {
		if ours := hostOf(addr); ours != "" && strings.EqualFold(host, ours) {
			return true
		}
	}
	return false
}

// hostOf strips the port and any trailing dot from an address.
func hostOf(addr string) string {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
		if inner, ok := strings.CutPrefix(addr, "["); ok && strings.HasSuffix(inner, "]") {
			host = strings.TrimSuffix(inner, "]")
		}
	}
	return strings.TrimSuffix(host, ".")
}

// LimitRequests serves at most n requests concurrently, and rejects further requests with status
// 503.
func LimitRequests(n int, next http.Handler) http.Handler {
	slots := make(chan struct{}, n)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
			next.ServeHTTP(w, r)
		default:
			http.Error(w, "too many concurrent requests", http.StatusServiceUnavailable)
		}
	})
}
