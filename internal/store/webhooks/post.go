package webhooks

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/mwqueue/mw/internal/records"
)

const (
	requestTimeout = 15 * time.Second
	maxResponse    = 64 << 10 // bytes of headers, and of the body that is discarded
	maxErrorText   = 300
)

// A poster makes the HTTP request of one attempt.
type poster struct{ *http.Client }

// newPoster returns a poster that follows no redirects, because they would bypass the allow list.
func newPoster() poster {
	return poster{&http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxResponseHeaderBytes: maxResponse, DisableCompression: true,
			MaxIdleConnsPerHost: requestsPerHost, IdleConnTimeout: time.Minute,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Timeout:       requestTimeout,
	}}
}

// post signs and sends a delivery. The outcome includes neither the URL nor the response's body, because
// every viewer can read it.
func (p poster) post(ctx context.Context, d records.Delivery, secrets records.WebhookSecrets) records.DeliveryOutcome {
	now, body := time.Now(), d.Payload()
	signature, err := secrets.Sign(d.ID, now, body)
	if err != nil {
		return failure(err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, d.URL, bytes.NewReader(body))
	if err != nil {
		return failure(err)
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "mw")
	req.Header.Set("Webhook-Id", d.ID)
	req.Header.Set("Webhook-Timestamp", strconv.FormatInt(now.Unix(), 10))
	req.Header.Set("Webhook-Signature", signature)
	resp, err := p.Do(req)
	if err != nil {
		return failure(err)
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, maxResponse) // The status decides. Reading the body frees the connection.
	if resp.StatusCode/100 == 2 {
		return records.DeliveryOutcome{}
	}
	o := records.DeliveryOutcome{
		Error:      fmt.Sprintf("HTTP %d %s", resp.StatusCode, http.StatusText(resp.StatusCode)),
		Permanent:  resp.StatusCode == http.StatusGone,
		RetryAfter: retryAfter(resp.Header.Get("Retry-After"), now),
	}
	if resp.StatusCode/100 == 3 {
		o.Error += "; redirects are not followed"
	}
	return o
}

func failure(err error) records.DeliveryOutcome {
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err
	}
	return records.DeliveryOutcome{Error: fmt.Sprintf("%.*s", maxErrorText, err.Error())}
}

// retryAfter parses the header Retry-After, which has seconds or a date. It returns 0 for other text.
func retryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return at.Sub(now)
	}
	return 0
}
