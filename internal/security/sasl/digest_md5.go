package sasl

import (
	"crypto/hmac"
	"crypto/md5"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// This file implements the server side of the SASL mechanism DIGEST-MD5 (RFC 2831).
//
// It supports what Apache ZooKeeper uses: authentication without integrity protection, encryption
// or subsequent authentication. Where the RFC leaves a choice, it follows the JDK's
// DigestMD5Server. It does no I/O.

// maxResponse is the size limit of a client's response (RFC 2831, section 2.1.2).
const maxResponse = 4096

// A DigestExchange is one authentication attempt. It is not safe for concurrent use.
type DigestExchange struct {
	Service   string            // the first part of the digest URI
	Realm     string            // also the host in the digest URI
	Nonce     string            // must be unpredictable, and contain no quotes or backslashes
	Passwords map[string]string // by user name

	challenged, finished bool
}

// Step answers the client's next token. The first token is ignored, and its reply is the
// challenge. The second token is the client's response: if it is correct, Step also returns the
// user's name. After that, and after any error, every call fails. Errors contain no secrets.
func (e *DigestExchange) Step(token []byte) (reply []byte, user string, err error) {
	switch {
	case e.finished:
		return nil, "", errors.New("the exchange has already finished")
	case e.challenged:
		e.finished = true
		return e.verify(token)
	}
	e.challenged = true
	return fmt.Appendf(nil, `realm="%s",nonce="%s",charset=utf-8,algorithm=md5-sess`, e.Realm, e.Nonce), "", nil
}

// verify checks the client's response. The reply proves that the server also has the password.
func (e *DigestExchange) verify(token []byte) (reply []byte, user string, err error) {
	if len(token) > maxResponse {
		return nil, "", fmt.Errorf("the response exceeds %d bytes", maxResponse)
	}
	d, err := parseDirectives(string(token))
	if err != nil {
		return nil, "", err
	}
	if err := e.checkDirectives(d); err != nil {
		return nil, "", err
	}
	user = d["username"] // an authzid never changes the identity
	password, known := e.Passwords[user]
	// Hash for unknown users too, so that the response time does not reveal which users exist.
	correct := hmac.Equal([]byte(d["response"]), []byte(d.digest("AUTHENTICATE", password)))
	switch {
	case !known:
		return nil, "", fmt.Errorf("unknown user %.64q", user)
	case !correct:
		return nil, "", fmt.Errorf("wrong password for user %.64q", user)
	}
	return []byte("rspauth=" + d.digest("", password)), user, nil
}

// checkDirectives returns an error if the response is incomplete or does not fit the challenge.
func (e *DigestExchange) checkDirectives(d directives) error {
	for _, name := range []string{"username", "realm", "nonce", "cnonce", "digest-uri", "response"} {
		if d[name] == "" {
			return fmt.Errorf("the response has no %s", name)
		}
	}
	for _, want := range []struct{ name, value string }{
		{"realm", e.Realm}, {"nonce", e.Nonce}, {"charset", "utf-8"}, {"qop", "auth"},
	} {
		if got, ok := d[want.name]; ok && got != want.value {
			return fmt.Errorf("%s is %.64q, must be %q", want.name, got, want.value)
		}
	}
	if uri := e.Service + "/" + e.Realm; !strings.EqualFold(d["digest-uri"], uri) {
		return fmt.Errorf("digest-uri is %.64q, must be %q", d["digest-uri"], uri)
	}
	if count, ok := d["nc"]; ok {
		if n, _ := strconv.ParseInt(count, 16, 32); n != 1 {
			return fmt.Errorf("nc is %.64q, must be 1", count)
		}
	}
	return nil
}

// The directives type holds the values of a response, by lower-case name.
type directives map[string]string

// knownDirectives lists the directives that may appear only once. All others are ignored.
var knownDirectives = []string{
	"username", "realm", "nonce", "cnonce", "nc", "qop", "digest-uri", "response", "maxbuf", "charset", "cipher", "authzid",
}

const blanks = " \t\r\n"

var errMalformed = errors.New("the response is not a list of name=value pairs")

// parseDirectives parses a comma-separated list of name=value pairs, which may have empty elements.
func parseDirectives(s string) (directives, error) {
	d := directives{}
	for {
		if s = strings.TrimLeft(s, blanks+","); s == "" {
			return d, nil
		}
		name, rest, ok := strings.Cut(s, "=")
		name = strings.ToLower(strings.TrimRight(name, blanks))
		if !ok || name == "" || strings.ContainsAny(name, blanks+",") {
			return nil, errMalformed
		}
		value, rest, ok := cutValue(strings.TrimLeft(rest, blanks))
		if s = strings.TrimLeft(rest, blanks); !ok || s != "" && s[0] != ',' {
			return nil, errMalformed
		}
		if _, twice := d[name]; twice {
			return nil, fmt.Errorf("the response has more than one %s", name)
		}
		if slices.Contains(knownDirectives, name) {
			d[name] = value
		}
	}
}

// cutValue splits s after its leading word or quoted string.
func cutValue(s string) (value, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		if end := strings.IndexAny(s, blanks+","); end >= 0 {
			return s[:end], s[end:], true
		}
		return s, "", s != ""
	}
	var unquoted []byte
	for i := 1; i < len(s); i++ {
		if s[i] == '"' {
			return string(unquoted), s[i+1:], true
		}
		if s[i] == '\\' && i+1 < len(s) {
			i++
		}
		unquoted = append(unquoted, s[i])
	}
	return "", "", false
}

// digest computes the response-value of RFC 2831, section 2.1.2.1.
func (d directives) digest(method, password string) string {
	secret := md5.Sum([]byte(latin1(d["username"]) + ":" + latin1(d["realm"]) + ":" + latin1(password)))
	a1 := []string{string(secret[:]), d["nonce"], d["cnonce"]}
	if authzid, ok := d["authzid"]; ok {
		a1 = append(a1, authzid)
	}
	return hexMD5(hexMD5(a1...), d["nonce"], "00000001", d["cnonce"], "auth", hexMD5(method, d["digest-uri"]))
}

func hexMD5(parts ...string) string {
	sum := md5.Sum([]byte(strings.Join(parts, ":")))
	return hex.EncodeToString(sum[:])
}

// latin1 converts s to ISO 8859-1 if that encoding has all its characters, as the RFC requires.
func latin1(s string) string {
	var b []byte
	for _, r := range s {
		if r > unicode.MaxLatin1 {
			return s
		}
		b = append(b, byte(r))
	}
	return string(b)
}
