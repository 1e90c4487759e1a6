package access

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/mwqueue/mw/task"
)

// Changes that editors, email and Windows make to a file must not affect its meaning.
func TestFormattingVariantsAreEquivalent(t *testing.T) {
	text := string(issueText(t, newAuthority(t, X509), task.RoleWorker, "w1"))
	want, err := Parse("w1", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	for name, variant := range map[string]string{
		"byte order mark":  "\ufeff" + text,
		"CRLF":             strings.ReplaceAll(text, "\n", "\r\n"),
		"both":             "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n"),
		"trailing blanks":  strings.ReplaceAll(text, "\n", " \t\n"),
		"no last line end": strings.TrimSuffix(text, "\n"),
		"tabs":             strings.ReplaceAll(text, ": ", ":\t"),
		"no blanks":        strings.ReplaceAll(text, ": ", ":"),
		"empty lines":      "\n\n" + strings.ReplaceAll(text, "-----BEGIN", "\n-----BEGIN"),
		"a signature":      text + "\n-- \nAnn: operations\n",
		"unknown lines":    strings.Replace(text, "role:", "colour: blue\n# a remark\nrole:", 1),
	} {
		got, err := Parse("w1", []byte(variant))
		if diff := cmp.Diff(want, got, cmpopts.IgnoreUnexported(File{})); err != nil || diff != "" {
			t.Errorf("%s: %v %s", name, err, diff)
		}
	}
}

// The error for a damaged file must name the problem and the remedy.
func TestDamagedFiles(t *testing.T) {
	a := newAuthority(t, X509)
	text := string(issueText(t, a, task.RoleWorker, "w1"))
	other := string(issueText(t, a, task.RoleWorker, "w2"))
	password := string(issueText(t, newAuthority(t, Digest), task.RoleWorker, "w1"))
	authority, err := a.Encode()
	if err != nil {
		t.Fatal(err)
	}
	blocks := strings.SplitAfter(text, "-----\n") // The key, the certificate and the CA certificate each split into two pieces.
	key, foreign := blocks[0]+blocks[1], strings.SplitAfter(other, "-----\n")
	for _, test := range []struct{ name, text, want string }{
		{"empty", "", "is empty: copy the whole file again"},
		{"blank", " \r\n\n", "is empty: copy"},
		{"UTF-16", "\xff\xfem\x00w\x00", "is in UTF-16: save it as plain text"},
		{"something else", "hello\n", `does not begin with the line "mw access 1": copy`},
		{"without its head", text[strings.Index(text, "-----BEGIN"):], `begins with PEM instead of the line "mw access 1"`},
		{"a newer version", strings.Replace(text, "access 1", "access 2", 1), `has format version "2", which this mw does not support: install a newer mw`},
		{"the authority", string(authority), `is the authority, not an access file`},
		{"cut in the key", text[:strings.Index(text, "-----END")-30], "is truncated in the PEM block that begins in line 7: copy"},
		{"cut in a certificate", text[:len(text)-60], "is truncated in the PEM block that begins in line"},
		{"cut before the authority's certificate", strings.Join(blocks[:4], ""), "lacks the certificate of the authority"},
		{"cut after the key", key, "has no certificate: copy"},
		{"without the key", strings.Replace(text, key[strings.Index(key, "-----BEGIN"):], "", 1), "has no private key: copy"},
		{"with another's key", foreign[0] + foreign[1] + strings.Join(blocks[2:], ""), "has a private key that does not match its certificate"},
		{"indented", strings.ReplaceAll(text, "\n", "\n  "), "has spaces at the start of line 7, where a PEM block begins"},
		{"a letter lost", strings.Replace(text, "\nM", "\n", 1), "is damaged between lines 7 and"},
		{"a higher role", strings.Replace(text, "role: worker", "role: master", 1), `has "role: master", but its certificate is for "CN=mw-worker": a role cannot be edited`},
		{"an unknown role", strings.Replace(text, "role: worker", "role: boss", 1), `role "boss": want server, master, worker, client or viewer`},
		{"no role", strings.Replace(text, "role: worker\n", "", 1), `has no line "role: …"`},
		{"no identity", strings.Replace(text, "identity: x509\n", "", 1), `has no line "identity: …"`},
		{"an unknown identity", strings.Replace(text, "x509\n", "kerberos\n", 1), `has the unknown setting "identity: kerberos"`},
		{"half a record", strings.Replace(text, `"]}`, "", 1), `has a missing or damaged line "identities: …"`},
		{"no user", strings.Replace(password, "user:", "used:", 1), `has no line "user: NAME:PASSWORD"`},
		{"cut in the password", password[:strings.Index(password, "user:")+20], `has a missing or damaged line "identities: …"`},
		{"no password", strings.Replace(password, "user: worker:", "user: worker\n", 1), `has no line "user: NAME:PASSWORD"`},
	} {
		_, err := Parse("w1.access", []byte(test.text))
		if err == nil || !strings.HasPrefix(err.Error(), "access: w1.access ") || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v\nwant … %s", test.name, err, test.want)
		}
	}
	if _, err := parseAuthority([]byte(text)); err == nil || !strings.Contains(err.Error(), "is a machine's access file") {
		t.Errorf("a machine's file as authority: %v", err)
	}
}

func TestExpired(t *testing.T) {
	f := issue(t, newAuthority(t, X509), task.RoleWorker, "w1")
	if err := f.CheckTime(time.Now()); err != nil {
		t.Error(err)
	}
	err := f.CheckTime(f.Expires)
	if !errors.Is(err, ErrExpired) || !strings.Contains(err.Error(), "w1.access: this file has expired on 2") {
		t.Errorf("CheckTime of an expired file = %v", err)
	}
}

func TestFind(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	find := func(want string) {
		t.Helper()
		if got, err := Find(); got != want || err != nil {
			t.Errorf("found %q (%v), want %q", got, err, want)
		}
	}
	home := write("home/.config/mw/access", "x")
	t.Setenv("HOME", filepath.Join(dir, "home"))
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("MW_ACCESS", "")
	t.Setenv("CREDENTIALS_DIRECTORY", "")
	find(home)
	t.Setenv("XDG_CONFIG_HOME", filepath.Join(dir, "xdg"))
	find(write("xdg/mw/access", "x"))
	empty := write("credentials/access", "\n")
	t.Setenv("CREDENTIALS_DIRECTORY", filepath.Dir(empty))
	find(filepath.Join(dir, "xdg/mw/access"))
	find(write("credentials/access", "mw access 1"))
	t.Setenv("MW_ACCESS", "elsewhere")
	find("elsewhere")
	t.Setenv("MW_ACCESS", None)
	find("")
}

// FuzzParse checks that parsing never panics, and that CRLF line endings do not change the result.
func FuzzParse(f *testing.F) {
	for _, identity := range []string{X509, Digest} {
		a, err := New("zk1", identity)
		if err != nil {
			f.Fatal(err)
		}
		text, err := a.Issue(Request{Role: task.RoleWorker, Name: "w1", Until: time.Now().Add(time.Hour)})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(text)
		saved, err := a.Encode()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(saved)
	}
	f.Add([]byte("mw access 1\nrole: worker\nidentity: digest\nuser: a:b\n-----BEGIN X-----\n-----END X-----"))
	f.Fuzz(func(t *testing.T, text []byte) {
		_, _ = parseAuthority(text)
		got, err := Parse("f", text)
		if err != nil || bytes.Contains(text, []byte("\r")) {
			return
		}
		again, err := Parse("f", bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n")))
		if err != nil || !cmp.Equal(got, again, cmpopts.IgnoreUnexported(File{})) {
			t.Errorf("with CRLF: %v, %+v, want %+v", err, again, got)
		}
	})
}
