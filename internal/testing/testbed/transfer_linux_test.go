package testbed

import (
	"strings"
	"testing"
)

// A job with --transfer must compress the submitter's files, although the workers have other files at the same paths.
func TestInteropBedTransferWithAbsolutePaths(t *testing.T) {
	t.Parallel()
	c := NewCluster(t, ClusterConfig{})
	const write = `mkdir -p /srv/logs /srv/web && for f in logs/a logs/b web/a; do echo "$WHO $f" > /srv/$f.log; done && chmod -R a+rX /srv/logs /srv/web`
	for _, n := range c.Nodes {
		n.With("WHO=worker").Run(write)
	}
	c.Admin.With("WHO=laptop").Run(write)

	r := c.Alice.Try(`cd && mw each --transfer --fetch archive 'gzip < {} > {/}.gz' ::: /srv/logs/* && gzip -dc archive/*`)
	if r.Code != 0 || r.Stdout != "laptop logs/a\nlaptop logs/b\n" || strings.Contains(r.Stderr, "warning") {
		t.Errorf("the job: %v", r)
	}

	got := c.Alice.Run(`cd && mw each --transfer --fetch tree gzip ::: /srv/*/a.log ../../srv/logs/b.log && gzip -dc tree/srv/*/* tree/__/__/srv/*/*`)
	if want := "laptop logs/a\nlaptop web/a\nlaptop logs/b"; got != want {
		t.Errorf("with equal names, the archive has %q, want %q", got, want)
	}
}
