package programs

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

// TestInteropMigrationToMWAndBack migrates from Apache ZooKeeper to mw's server and back while the
// applications are running. It follows docs/operations/from-zookeeper.md.
func TestInteropMigrationToMWAndBack(t *testing.T) {
	reference.Need(t)
	t.Parallel()
	mw, err := filepath.Abs("../../../bin/mw")
	if err != nil {
		t.Fatal(err)
	}
	addr, dir := reference.FreeAddr(t), t.TempDir()
	cfg := writeFile(t, dir, "zoo.cfg", fmt.Sprintf("tickTime=500\ndataDir=%s\nclientPort=%s\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n", dir, port(addr)))
	theirs := reference.LaunchFile(t, cfg, addr)
	if !theirs.Serves() {
		t.Fatal(theirs.Log())
	}

	pg := startPatroni(t, "pg", addr)
	a, b := startClickHouse(t, "a", addr), startClickHouse(t, "b", addr)
	p := startPrometheus(t, addr)
	var pages []string
	// The work function uses each application once. It also waits for the applications, which start
	// in parallel.
	work := func(page string) {
		t.Helper()
		target, c := newTarget(t), dial(t, addr)
		t.Cleanup(func() { c.Close() })
		register(t, c, target) // sessions and their ephemeral znodes are not migrated
		pages = append(pages, page)
		a.exec(fmt.Sprintf("INSERT INTO visits VALUES ('2026-01-01', '%s')", page))
		b.awaitPages(pages...)
		pg.awaitRole("leader")
		pg.exec("CREATE TABLE "+page+"()", "")
		p.awaitTargets("only the new target is found", target)
	}
	work("before")
	pg.exec("CREATE TABLE started AS SELECT pg_postmaster_start_time() AS at", "")
	pg.ctl("pause")

	theirs.Kill()
	pg.awaitLog("DCS is not accessible") // from here on, Patroni would demote the leader if it were not paused
	start(t, dir, "import", mw, "server", "import", "--config", cfg).waitForSuccess()
	ours := start(t, dir, "mw", mw, "server", "--config", cfg)
	work("here")

	ours.kill()
	start(t, dir, "export", mw, "server", "export", "--data", dir+"/mw", dir+"/back").waitForSuccess()
	if err := os.Rename(dir+"/version-2", dir+"/version-2.old"); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(dir+"/back/version-2", dir+"/version-2"); err != nil {
		t.Fatal(err)
	}
	if theirs = reference.LaunchFile(t, cfg, addr); !theirs.Serves() {
		t.Fatal(theirs.Log())
	}
	work("there")
	pg.exec("SELECT at = pg_postmaster_start_time() FROM started", "t")
	pg.ctl("resume")
}
