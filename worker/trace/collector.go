package trace

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/mwqueue/mw/internal/sys/lazyregexp"
)

// defaultTimeout is the default time limit for one request, as in the OTLP exporter specification.
const defaultTimeout = 10 * time.Second

// A collector sends export requests to one OTLP/HTTP endpoint.
type collector struct {
	url    string // may contain credentials, so it must not be logged
	name   string // the URL without its user, password and query
	header http.Header
	gzip   bool
	client *http.Client
}

// newCollector applies the OTEL_EXPORTER_OTLP_* variables to a valid address. Errors never contain
// a header's value.
func newCollector(address string, getenv func(string) string) (*collector, error) {
	u, _ := url.Parse(address)
	if !strings.HasSuffix(u.Path, "/v1/traces") {
		u = u.JoinPath("v1/traces")
	}
	option := func(suffix string) (name, value string) {
		if name = "OTEL_EXPORTER_OTLP_TRACES_" + suffix; getenv(name) == "" {
			name = "OTEL_EXPORTER_OTLP_" + suffix
		}
		return name, getenv(name)
	}
	c := &collector{
		url: u.String(), name: (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String(),
		client: &http.Client{Timeout: defaultTimeout, CheckRedirect: checkRedirect},
	}
	var err error
	name, value := option("HEADERS")
	if c.header, err = parseHeaders(value); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	c.header.Set("Content-Type", "application/json")
	c.header.Set("User-Agent", cmp.Or(c.header.Get("User-Agent"), "mw-OTLP-Exporter-Go"))
	switch name, value = option("COMPRESSION"); strings.ToLower(value) {
	case "", "none":
	case "gzip":
		c.gzip = true
		c.header.Set("Content-Encoding", "gzip")
	default:
		return nil, fmt.Errorf("%s is %q, want gzip or none", name, value)
	}
	if name, value = option("TIMEOUT"); value != "" {
		ms, err := strconv.ParseUint(value, 10, 31)
		if err != nil {
			return nil, fmt.Errorf("%s is %q, want a number of milliseconds", name, value)
		}
		// The specification reads 0 as no limit, but a stuck request would block the worker's exit.
		c.client.Timeout = cmp.Or(time.Duration(ms)*time.Millisecond, maxRetryTime)
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute}
	c.client.Transport = transport
	transport.TLSClientConfig, err = tlsConfig(option)
	return c, err
}

func tlsConfig(option func(suffix string) (name, value string)) (*tls.Config, error) {
	cfg := &tls.Config{}
	if name, path := option("CERTIFICATE"); path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if cfg.RootCAs = x509.NewCertPool(); !cfg.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s: %s has no PEM certificate", name, path)
		}
	}
	name, cert := option("CLIENT_CERTIFICATE")
	keyName, key := option("CLIENT_KEY")
	if cert != "" || key != "" {
		pair, err := tls.LoadX509KeyPair(cert, cmp.Or(key, cert))
		if err != nil {
			return nil, fmt.Errorf("%s and %s: %w", name, keyName, err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

var headerName = lazyregexp.New("^[-!#$%&'*+.^_`|~0-9A-Za-z]+$")

// parseHeaders parses "name=value,name=value". Values are percent-encoded, as in W3C Baggage.
func parseHeaders(text string) (http.Header, error) {
	header := make(http.Header)
	for i, pair := range strings.Split(text, ",") {
		if strings.TrimSpace(pair) == "" {
			continue
		}
		name, value, ok := strings.Cut(pair, "=")
		name = strings.TrimSpace(name)
		value, err := url.PathUnescape(strings.TrimSpace(value))
		isControl := func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }
		if !ok || err != nil || !headerName().MatchString(name) || strings.ContainsFunc(value, isControl) {
			return nil, fmt.Errorf("entry %d is not NAME=VALUE with a percent-encoded value", i+1)
		}
		header.Set(name, value)
	}
	return header, nil
}

// checkRedirect follows a redirect only if the spans are sent again, and only to the same server,
// because the headers may hold credentials.
func checkRedirect(next *http.Request, earlier []*http.Request) error {
	first := earlier[0].URL
	if next.Method != http.MethodPost || next.URL.Host != first.Host || next.URL.Scheme != first.Scheme || len(earlier) > 5 {
		return http.ErrUseLastResponse
	}
	return nil
}

// A transientError is a failure after which the request may be sent again.
type transientError struct {
	error
	after time.Duration // the delay that the collector asked for, or 0
}

// post sends one export request.
func (c *collector) post(ctx context.Context, body []byte) error {
	if c.gzip {
		var b bytes.Buffer
		z := gzip.NewWriter(&b)
		_, _ = z.Write(body) // writing to a buffer cannot fail
		_ = z.Close()
		body = b.Bytes()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%s is not a valid URL", c.name)
	}
	req.Header = c.header.Clone()
	resp, err := c.client.Do(req)
	if err != nil {
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err
		}
		return &transientError{error: fmt.Errorf("%s: %w", c.name, err)}
	}
	defer resp.Body.Close()
	reply, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<16))
	if resp.StatusCode/100 == 2 {
		return c.partialFailure(reply)
	}
	err = fmt.Errorf("%s responded with %d %s", c.name, resp.StatusCode, http.StatusText(resp.StatusCode))
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return &transientError{err, retryAfter(resp.Header.Get("Retry-After"))}
	}
	return err
}

// partialFailure returns an error if a successful response reports rejected spans.
func (c *collector) partialFailure(reply []byte) error {
	var r struct {
		PartialSuccess struct {
			RejectedSpans json.Number // accepts both a number and a string
			ErrorMessage  string
		}
	}
	_ = json.Unmarshal(reply, &r) // the body may be empty
	if n, _ := r.PartialSuccess.RejectedSpans.Int64(); n > 0 {
		return fmt.Errorf("%s rejected %d spans: %.200q", c.name, n, r.PartialSuccess.ErrorMessage)
	}
	return nil
}

// retryAfter parses a Retry-After header, which is a number of seconds or a date.
func retryAfter(value string) time.Duration {
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(value); err == nil {
		return max(time.Until(at), 0)
	}
	return 0
}
