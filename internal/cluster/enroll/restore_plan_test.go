package enroll

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/zkserver/tree"
)

// source returns a source whose last write was on the given day. Each path below /mw-cluster/hosts is a worker.
func source(name string, day int, c Cluster, paths ...string) *RestoreSource {
	acl := slices.Collect(tree.New().Records())[0].ACL
	records := []tree.Record{{Path: Path, Data: must(json.Marshal(c)), ACL: acl}}
	for _, p := range append(paths, "/mw-cluster/hosts", "/tokens", "/tasks") {
		data := must(json.Marshal(Host{Name: path.Base(p), Role: Worker}))
		records = append(records, tree.Record{Path: p, Data: data, ACL: acl})
	}
	return must(NewRestoreSource(name, must(tree.Load(1, slices.Values(records))), time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC)))
}

func TestCredentialsComeFromTheNewestSource(t *testing.T) {
	first := must(NewCluster("h1", "h1.test", time.Hour))
	rotated, authority := first, must(first.OpenAuthority())
	must(0, errors.Join(authority.Rotate(), authority.Finish()))
	rotated.Authority = string(must(authority.Encode()))
	rotated.Members = append(slices.Clone(first.Members), Member{ID: 2, Name: "h2", Address: "h2.test"})

	backup := source("the backup", 2, first, "/tasks/old", "/tokens/leaked", "/mw-cluster/hosts/stolen")
	newer := source("own data", 3, rotated, "/tasks/new", "/tokens/fresh", "/mw-cluster/hosts/added")
	const ofBackup = "/mw-cluster/hosts/stolen /tasks/old /tokens/leaked"
	for _, c := range []struct {
		name        string
		backup, own *RestoreSource
		granted     *Cluster
		address     string
		authority   Cluster
		znodes      string
		effects     []string
	}{
		{"backup beside newer data", backup, newer, &rotated, "h1.test", rotated, "/mw-cluster/hosts/added /tasks/old /tokens/fresh", []string{
			"stay removed: stolen", "stay revoked: leaked", "automatically: added", "must join again: h2", "is not restored",
		}},
		{"backup beside older data", backup, source("own data", 1, first), &first, "h1.test", first, ofBackup, []string{`"mw token revoke": leaked`}},
		{"lost data", backup, nil, &rotated, "h1.test", rotated, ofBackup, []string{"from the backup, as of", "is not restored"}},
		{"empty host", backup, nil, nil, "h9.test", first, ofBackup, []string{"revoked CA is valid again", "--server h9.test: stolen"}},
		{"lost quorum", nil, newer, &rotated, "h1.test", rotated, "/mw-cluster/hosts/added /tasks/new /tokens/fresh", []string{"must join again: h2"}},
	} {
		p := must(NewRestorePlan(c.backup, c.own, c.granted))
		var znodes []string
		for r := range must(p.Tree(p.Tasks.tree, 2)).Records() {
			if slices.Contains([]string{"/tasks", "/tokens", "/mw-cluster/hosts"}, path.Dir(r.Path)) {
				znodes = append(znodes, r.Path)
			}
		}
		slices.Sort(znodes)
		if got := strings.Join(znodes, " "); got != c.znodes {
			t.Errorf("%s: got the znodes %s, want %s", c.name, got, c.znodes)
		}
		if p.Cluster.Authority != c.authority.Authority {
			t.Errorf("%s: the plan has the wrong authority", c.name)
		}
		effects := fmt.Sprint(p.Effects("h1", c.address))
		for _, want := range c.effects {
			if !strings.Contains(effects, want) {
				t.Errorf("%s: the effects lack %q: %s", c.name, want, effects)
			}
		}
	}

	other := must(NewCluster("h1", "h1.test", time.Hour))
	if _, err := NewRestorePlan(backup, nil, &other); !errors.Is(err, ErrOtherCluster) {
		t.Errorf("the backup of another cluster: %v", err)
	}
}

func TestDrillHasNoWebhooks(t *testing.T) {
	s := source("the backup", 1, Cluster{}, "/webhooks", "/webhooks/pending", "/webhooks-of-another-program")
	drill := must(DrillTree(s.tree, 2))
	if got, want := drill.Len(), s.tree.Len()-2; got != want {
		t.Errorf("the drill has %d znodes, want %d", got, want)
	}
}

func TestRevocationsAreKeptOrListed(t *testing.T) {
	c := must(NewCluster("h1", "h1.test", time.Hour))
	// Each znode is written on the given day, and has that day as its data.
	sourceOf := func(day int, written map[string]int) *RestoreSource {
		s := source("data", day, c, "/secrets", "/private-secrets", "/private-secrets/ann")
		records := slices.Collect(s.tree.Records())
		for znode, day := range written {
			ms := time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC).UnixMilli()
			records = append(records, tree.Record{Path: znode, Data: fmt.Append(nil, day), ACL: records[0].ACL, Ctime: ms, Mtime: ms})
		}
		return must(NewRestoreSource(s.Name, must(tree.Load(1, slices.Values(records))), s.Time))
	}
	backup := sourceOf(5, map[string]int{
		"/seal-key": 2, "/env-key": 2, "/env-private-key": 2, "/secrets/kept": 2, "/secrets/db": 2, "/private-secrets/ann/pat": 2,
		"/sso": 2,
	})
	own := sourceOf(9, map[string]int{
		"/seal-key": 7, "/env-private-key": 1, "/secrets/kept": 2, "/secrets/db": 7, "/tokens/leaked": 1, "/tokens/fresh": 7,
		"/sso": 7,
	})
	p := must(NewRestorePlan(backup, own, &c))
	restored := make(map[string]string)
	for r := range must(p.Tree(backup.tree, 2)).Records() {
		restored[r.Path] = string(r.Data)
	}
	for znode, want := range map[string]string{"/seal-key": "7", "/env-key": "", "/env-private-key": "2", "/secrets/db": "2", "/sso": "7"} {
		if restored[znode] != want {
			t.Errorf("%s is from day %q, want %q", znode, restored[znode], want)
		}
	}
	effects := fmt.Sprint(p.Effects("h1", "h1.test"))
	for _, want := range []string{"submitted again: /seal-key, /env-key}", "earlier values: ann/pat, db}", "revoke them again: API token leaked}"} {
		if !strings.Contains(effects, want) {
			t.Errorf("the effects lack %q: %s", want, effects)
		}
	}
	if effects := fmt.Sprint(must(NewRestorePlan(backup, nil, nil)).Effects("h1", "h1.test")); !strings.Contains(effects, "the seal key") {
		t.Errorf("the effects on an empty host do not mention the seal key: %s", effects)
	}
}
