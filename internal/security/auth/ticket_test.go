package auth

import (
	"strings"
	"testing"
	"time"
)

// FuzzTicket checks that only the issued ticket is accepted, for its resource and before it expires.
func FuzzTicket(f *testing.F) {
	const resource = "/v1/tasks/1/result"
	expires, secret := time.Unix(1_800_000_000, 0), "mwt_the-secret"
	alice, malformed := &Grant{Token: Token{Name: "a.lice"}, hash: hashOf(secret)}, &Grant{Token: Token{Name: "malformed"}}
	grants := map[string]*Grant{alice.hash: alice, "": malformed, "other": {Token: Token{Name: "admin"}, hash: "other"}}
	issued, err := alice.Ticket(resource, expires)
	if err != nil || strings.Contains(issued, secret[4:]) || strings.Contains(issued, alice.hash) {
		f.Fatalf("got the ticket %q, %v", issued, err)
	}
	f.Add(issued, resource, int8(-1))
	f.Add(issued, resource, int8(0))
	f.Add(issued, "/v1/tasks/2/result", int8(-1))
	f.Add(strings.Replace(issued, "18", "19", 1), resource, int8(1))
	f.Add("0"+issued, resource, int8(-1))
	f.Add(strings.TrimSuffix(issued, alice.Name)+"admin", resource, int8(-1))
	f.Add(malformed.sign(resource, expires.Unix()), resource, int8(-1))
	f.Fuzz(func(t *testing.T, ticket, url string, late int8) {
		var want *Grant
		if ticket == issued && url == resource && late < 0 {
			want = alice
		}
		if got := signerOf(grants, ticket, url, expires.Add(time.Duration(late)*time.Second)); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
