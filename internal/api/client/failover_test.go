package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mwqueue/mw/internal/api"
	"github.com/mwqueue/mw/internal/sys/async"
)

// fakeMasters is a transport on which the host name determines a master's behavior.
type fakeMasters struct{ served atomic.Value }

func (m *fakeMasters) RoundTrip(r *http.Request) (*http.Response, error) {
	w, delay, isCheck := newRecorder(), time.Millisecond, strings.HasSuffix(r.URL.Path, api.ReadyPath)
	switch host := r.URL.Host; {
	case strings.HasPrefix(host, "stranger"):
		return nil, &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}
	case host == "silent", host == "isolated" && !isCheck:
		delay = time.Hour
	case host == "isolated":
		w.WriteHeader(http.StatusServiceUnavailable)
	case host == "slow" && !isCheck && r.URL.Path != api.GetSignIn.Path:
		delay = 8 * time.Second
	}
	if err := async.Sleep(r.Context(), delay); err != nil {
		return nil, err
	}
	if w.WriteString("{}"); !isCheck {
		m.served.Store(r.URL.Host)
	}
	return w.Result(), nil
}

func TestClientLeavesOnlySilentMasters(t *testing.T) {
	for hosts, want := range map[string]string{"silent,silent,good": "good", "isolated,good": "good", "slow,good": "slow"} {
		for _, route := range []api.Call[api.None, api.None]{{Method: "GET"}, {Method: "POST"}, {Method: "POST", Once: true}} {
			synctest.Test(t, func(t *testing.T) {
				masters := new(fakeMasters)
				c, err := New(Config{URL: "http://" + strings.ReplaceAll(hosts, ",", ",http://"), Transport: masters})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				if err := do(ctx, c, route, api.None{}); err != nil || masters.served.Load() != want {
					t.Errorf("%s, %+v: served by %v, want %s: %v", hosts, route, masters.served.Load(), want, err)
				}
			})
		}
	}
}

func TestCertificateErrorIsFinalOnlyAtAllURLs(t *testing.T) {
	for hosts, want := range map[string]string{"stranger,good": "good", "stranger,stranger2,good": "good", "stranger": "", "stranger,stranger2,stranger": ""} {
		for _, route := range []api.Call[api.None, api.None]{{Method: "GET"}, {Method: "POST", Once: true}} {
			synctest.Test(t, func(t *testing.T) {
				masters := new(fakeMasters)
				c, err := New(Config{URL: "https://" + strings.ReplaceAll(hosts, ",", ",https://"), Transport: masters})
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				err = do(ctx, c, route, api.None{})
				_, isUntrusted := errors.AsType[*tls.CertificateVerificationError](err)
				served, _ := masters.served.Load().(string)
				if served != want || isUntrusted != (want == "") || ctx.Err() != nil {
					t.Errorf("%s, %+v: served by %q, want %q: %v", hosts, route, served, want, err)
				}
			})
		}
	}
}
