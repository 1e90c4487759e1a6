package passenv_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/launch/passenv"
	"github.com/mwqueue/mw/internal/security/seal"
)

func TestSelect(t *testing.T) {
	environ := []string{"AWS_REGION=eu", "AWS=1", "NOT_AWS_KEY=1", "DB=a=b\nc", "DB_2=", "https_proxy=p", "HTTP_PROXY=p", "app.log-level=1"}
	for patterns, want := range map[string][]string{
		"":              nil,
		"UNSET":         nil,
		"DB":            {"DB=a=b\nc"},
		"DB DB*":        {"DB=a=b\nc", "DB_2="},
		"AWS_*":         {"AWS_REGION=eu"},
		"*_PROXY":       {"HTTP_PROXY=p"},
		"app.log-level": {"app.log-level=1"},
		"*":             environ,
	} {
		if err := passenv.Check(strings.Fields(patterns), environ); err != nil {
			t.Errorf("%q: %v", patterns, err)
		}
		if got := passenv.Select(strings.Fields(patterns), environ); !slices.Equal(got, want) {
			t.Errorf("%q selects %q, want %q", patterns, got, want)
		}
	}
}

func TestCredentialsAreWithheld(t *testing.T) {
	for name, value := range map[string]string{
		"MW_TOKEN":               "hunter2",
		"MW_ACCESS":              "/etc/mw/access",
		"MW_TLS_KEY":             "/etc/mw/key",
		"MW_SERVER_MEMBERS_AUTH": "super:hunter2",
		"CREDENTIALS_DIRECTORY":  "/run/credentials/mw",
		"NOTIFY_SOCKET":          "/run/systemd/notify",
		"JOIN_TOKEN":             enroll.Token{Role: enroll.Worker, ID: "id", Secret: "hunter2"}.String(),
		"ATTEMPT":                seal.Key("key").AttemptToken(seal.Attempt{}),
		"HEADER":                 "Bearer mwt_" + strings.Repeat("a", 43),
		"ACCESS":                 "mw access 1\nrole: worker\n",
		"PASTED_ACCESS":          "\nmw access 1\nrole: worker\n",
		"AUTHORITY":              "mw authority 1\n",
	} {
		environ := []string{name + "=" + value}
		if got := passenv.Select([]string{"*", name}, environ); got != nil {
			t.Errorf("selected %q", got)
		}
		if err := passenv.Check([]string{"*"}, environ); err != nil {
			t.Errorf("* with %s: %v", name, err)
		}
		err := passenv.Check([]string{name}, environ)
		if err == nil || !strings.HasPrefix(err.Error(), name) || strings.Contains(err.Error(), value) {
			t.Errorf("%s: got %v, want an error with the name and without the value", name, err)
		}
	}
}

func TestCheckRejectsPatterns(t *testing.T) {
	for pattern, want := range map[string]string{
		"":           "not a variable's name",
		"A B":        "not a variable's name",
		"AWS_?":      "the only wildcard is *",
		"AWS_[A-Z]*": "the only wildcard is *",
		"--slots":    "not a variable's name",
		"DB=hunter2": `"DB" must not have a value`,
		"MW_*":       "reserved",
	} {
		if err := passenv.Check([]string{"OK", pattern}, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", pattern, err, want)
		}
	}
}
