package sso

import (
	"reflect"
	"strings"
	"testing"
)

func TestRuleSyntax(t *testing.T) {
	tests := []struct{ text, wantErr string }{
		{`group="Shop ""A"" team" domain=example.com role=viewer for=a for=b`, ""},
		{`group=cn=ops,dc=example role=user owner=shop queue=a queue=b handler=f`, ""},
		{`group="CORP\tech team" role=user`, ""},
		{`group=CORP\Users role=user`, ""},
		{`group="Shop"" role=user`, "no closing quote"},
		{`group=Shop team role=user`, "double quotes"},
		{`group="Shop role=user`, "no closing quote"},
		{`group= role=user`, "group has no value"},
		{`group=a group=b role=user`, "appears twice"},
		{`group=a role=user expires=1h`, "unknown setting"},
		{`role=user`, "needs a group or a domain"},
		{`group=a`, "needs the role"},
		{`group=a role=worker`, "needs the role"},
		{`domain=@example.com role=user`, "not a domain"},
		{`domain=*.example.com role=user`, "not a domain"},
		{`group=a role=user owner=a/b`, "not a valid name"},
		{`group=a role=admin queue=q`, "scope"},
	}
	for _, tt := range tests {
		r, err := ParseRule(tt.text)
		if err == nil {
			err = r.validate()
		}
		if tt.wantErr == "" && (err != nil || r.String() != tt.text) || tt.wantErr != "" && (err == nil || !strings.Contains(err.Error(), tt.wantErr)) {
			t.Errorf("%s: got %s and the error %v, want the error %q", tt.text, r, err, tt.wantErr)
		}
	}
}

func TestDomainMatchesExactly(t *testing.T) {
	for email, want := range map[string]bool{
		"a@kit.example": true, "A@KIT.Example": true, "a@sub.kit.example": false, "a@toolkit.example": false, "a@kit.example.org": false,
		"a@kit.example@example.org": false, "kit.example": false, "a@\u212ait.example": false, "": false,
	} {
		if got := (Rule{Domain: "kit.example"}).matches(Identity{Email: email, IsEmailVerified: true}); got != want {
			t.Errorf("%q matches: %v, want %v", email, got, want)
		}
	}
	both := Rule{Group: "ops", Domain: "kit.example"}
	if both.matches(Identity{Groups: []string{"ops"}}) || both.matches(Identity{Email: "a@kit.example", IsEmailVerified: true}) {
		t.Error("the group or the domain alone matches a rule that has both")
	}
}

func FuzzParseRule(f *testing.F) {
	f.Add(`group="CORP\a ""b""" domain=example.com role=user owner=shop queue=a queue=b handler=f for=c`)
	f.Fuzz(func(t *testing.T, text string) {
		r, err := ParseRule(text)
		if err != nil {
			return
		}
		if again, err := ParseRule(r.String()); err != nil || !reflect.DeepEqual(again, r) {
			t.Errorf("%q is printed as %q, which gives %+v and the error %v", text, r, again, err)
		}
	})
}
