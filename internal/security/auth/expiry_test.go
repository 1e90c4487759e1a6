package auth

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyTokensThatNeedRenewalAreExported(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	v := Verifier{grants: make(map[string]*Grant)}
	for _, token := range []Token{
		{Name: "permanent", Created: now.Add(-90 * day)},
		{Name: "login", Created: now, Expires: now.Add(12 * time.Hour)},
		{Name: "new", Created: now, Expires: now.Add(90 * day)},
		{Name: "due", Created: now.Add(-89 * day), Expires: now.Add(day)},
		{Name: "expired", Created: now.Add(-91 * day), Expires: now.Add(-day)},
		{Name: "forgotten", Created: now.Add(-98 * day), Expires: now.Add(-8 * day)},
	} {
		v.grants[token.Name] = &Grant{Token: token}
	}
	var got []string
	for _, token := range v.nextToExpire(now) {
		got = append(got, token.Name)
	}
	if want := []string{"expired", "due", "new"}; !slices.Equal(got, want) {
		t.Errorf("exported tokens = %v, want %v", got, want)
	}
}
