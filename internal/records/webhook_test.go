package records

import (
	"strings"
	"testing"
	"time"
)

func TestHostOf(t *testing.T) {
	for url, want := range map[string]string{
		"https://Example.COM/a?token=x":  "example.com",
		"https://example.com:443":        "example.com",
		"https://example.com:08443/":     "example.com:8443",
		"http://example.com/":            "example.com:80",
		"http://[0:0::1]:8080/":          "[::1]:8080",
		"https://[::1]/":                 "[::1]",
		"https://example.com#@other.org": "example.com",

		"http://example.com:443/":        "",
		"https://example.com@other.org/": "",
		"https://example.com:0/":         "",
		"https://example.com:65536/":     "",
		"https://exämple.com/":           "",
		"https://../":                    "",
		"https://*.example.com/":         "",
		"https:///path":                  "",
		"ftp://example.com/":             "",
		"example.com":                    "",

		"https://example.com/" + strings.Repeat("a", maxURL): "",
	} {
		if got, err := WebhookHostOf(url); got != want || (err == nil) != (want != "") {
			t.Errorf("HostOf(%.50q) = %q, %v; want %q", url, got, err, want)
		}
	}
}

func FuzzHostOf(f *testing.F) {
	f.Add("http://[::ffff:1.2.3.4]:80/x")
	f.Add("https://a.b:443/")
	f.Fuzz(func(t *testing.T, url string) {
		host, err := WebhookHostOf(url)
		if again, _ := ParseWebhookHost(host); err == nil && (again != host || strings.Contains(host, "/")) {
			t.Errorf("HostOf(%q) = %q, which ParseHost changes to %q", url, host, again)
		}
	})
}

func TestSign(t *testing.T) {
	// This is the test vector of the Standard Webhooks libraries.
	const id, want = "msg_p5jXN8AQM9LWM0D4loKWxJek", "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	s, at, body := WebhookSecrets{Secret: secretPrefix + "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}, time.Unix(1614265330, 0), []byte(`{"test": 2432232314}`)
	if got, err := s.Sign(id, at, body); got != want || err != nil {
		t.Errorf("Sign = %q, %v; want %q", got, err, want)
	}
	for age, count := range map[time.Duration]int{time.Hour: 2, 25 * time.Hour: 1} {
		got, _ := s.Rotate(NewWebhookSecret(), at.Add(-age)).Sign(id, at, body)
		if len(strings.Fields(got)) != count || strings.HasSuffix(got, want) != (count == 2) {
			t.Errorf("%v after a rotation, Sign = %q; want %d signatures", age, got, count)
		}
	}
	if _, err := (WebhookSecrets{}).Sign(id, at, body); err == nil {
		t.Error("Sign accepted an empty secret")
	}
}

func TestRetriesLastThreeDays(t *testing.T) {
	var d Delivery
	start := time.Unix(0, 0)
	now := start
	for d.Record(DeliveryOutcome{Error: "HTTP 500"}, now, 0) == DeliveryPending {
		now = d.Next
	}
	if took := now.Sub(start); d.Attempts != 11 || took < 72*time.Hour || took > 80*time.Hour || !d.Next.IsZero() {
		t.Errorf("gave up after %v with %+v", took, d)
	}
}

func TestRecord(t *testing.T) {
	now := time.Unix(0, 0)
	for _, c := range []struct {
		outcome DeliveryOutcome
		state   DeliveryState
		delay   time.Duration
	}{
		{DeliveryOutcome{}, DeliveryDone, 0},
		{DeliveryOutcome{Error: "gone", Permanent: true}, DeliveryFailed, 0},
		{DeliveryOutcome{Error: "refused"}, DeliveryPending, 3750 * time.Millisecond},
		{DeliveryOutcome{Error: "busy", RetryAfter: time.Hour}, DeliveryPending, time.Hour},
		{DeliveryOutcome{Error: "busy", RetryAfter: 1000 * time.Hour}, DeliveryPending, 24 * time.Hour},
	} {
		d := Delivery{Error: "earlier"}
		if state := d.Record(c.outcome, now, 1); state != c.state || max(0, d.Next.Sub(now)) != c.delay || d.Error != c.outcome.Error {
			t.Errorf("%+v gave %s, %+v; want %s after %v", c.outcome, state, d, c.state, c.delay)
		}
	}
}

func TestMessageIsStableAcrossMoves(t *testing.T) {
	first := ParseDelivery(Delivery{Event: WebhookEvent{ID: "task-0000000042", State: "done", Queue: "default"}}.Encode(), 7, time.Unix(60, 0))
	moved := ParseDelivery(first.Encode(), 9, time.Unix(99, 0))
	const want = `{"type":"task.done","timestamp":"1970-01-01T00:01:00Z","data":{"id":"task-0000000042","state":"done","queue":"default"}}`
	if moved.ID != first.ID || strings.Contains(first.ID, ".") || string(moved.Payload()) != want {
		t.Errorf("got the IDs %q and %q, and the payload %s", first.ID, moved.ID, moved.Payload())
	}
}
