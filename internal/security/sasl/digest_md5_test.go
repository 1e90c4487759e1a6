package sasl

import (
	"strings"
	"testing"
)

// These messages are the IMAP example of RFC 2831, section 4.
const (
	rfcDigest   = "d388dad90d4bbd760a152321f2143af7"
	rfcResponse = `charset=utf-8,username="chris",realm="elwood.innosoft.com",nonce="OA6MG9tEQGm2hh",nc=00000001,` +
		`cnonce="OA6MHXh6VqTrRk",digest-uri="imap/elwood.innosoft.com",response=` + rfcDigest + `,qop=auth`
	rfcReply = "rspauth=ea40f60335c427b5527b84dbabcdfffd"
)

func challenged() *DigestExchange {
	e := &DigestExchange{
		Service: "imap", Realm: "elwood.innosoft.com", Nonce: "OA6MG9tEQGm2hh", Passwords: map[string]string{"chris": "secret"},
	}
	e.Step(nil)
	return e
}

func TestResponses(t *testing.T) {
	for _, tt := range []struct{ old, new, wantErr string }{
		{"", "", ""},
		{`username="chris"`, " ,\r\n UserName = \"ch\\ris\" ,x=1,x=2", ""},
		{",qop=auth", "", ""},
		{"nc=00000001,", "", ""},
		{"d388", "d389", `wrong password for user "chris"`},
		{"qop=auth", "authzid=root", "wrong password"},
		{"chris", "ann", `unknown user "ann"`},
		{"OA6MG9", "replay", "nonce is"},
		{"00000001", "00000002", "nc is"},
		{"=auth", "=auth-conf", "qop is"},
		{"imap/", "smtp/", "digest-uri is"},
		{`realm="`, `realm="x`, "realm is"},
		{"response=", "x=", "has no response"},
		{"qop=auth", "username=ann", "more than one username"},
		{"qop=auth", `qop="auth\`, "name=value"},
		{"qop=auth", `qop="auth"x`, "name=value"},
		{"qop=auth", "qop", "name=value"},
		{"qop=auth", strings.Repeat(",", maxResponse), "exceeds"},
	} {
		e := challenged()
		reply, user, err := e.Step([]byte(strings.Replace(rfcResponse, tt.old, tt.new, 1)))
		ok := err == nil && user == "chris" && string(reply) == rfcReply
		if tt.wantErr != "" {
			ok = err != nil && strings.Contains(err.Error(), tt.wantErr) && user == "" && reply == nil
		}
		if !ok {
			t.Errorf("%.40q: got %q, %q, %v; want error %q", tt.new, reply, user, err, tt.wantErr)
		}
		if _, _, err := e.Step([]byte(rfcResponse)); err == nil {
			t.Errorf("%.40q: a second response was accepted", tt.new)
		}
	}
}

func FuzzResponse(f *testing.F) {
	f.Add(rfcResponse)
	f.Add(`a = "b\"", ,c=`)
	f.Fuzz(func(t *testing.T, token string) {
		reply, user, err := challenged().Step([]byte(token))
		hasDigest := strings.Contains(strings.ReplaceAll(token, `\`, ""), rfcDigest)
		if err == nil && (!hasDigest || user != "chris" || string(reply) != rfcReply) {
			t.Errorf("accepted as %q with reply %q", user, reply)
		}
		quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(token)
		if d, err := parseDirectives(`username="` + quoted + `"`); err != nil || d["username"] != token {
			t.Errorf("quoted value = %q, %v", d["username"], err)
		}
	})
}
