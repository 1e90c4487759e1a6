package programs

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/mwqueue/mw/zkserver/reference"
)

const patroniConfig = `
scope: main
name: %s
restapi:
  listen: %s
  connect_address: %[2]s
bootstrap:
  dcs:
    ttl: 10
    loop_wait: 1
    retry_timeout: 3
  initdb: [encoding: UTF8, no-sync]
postgresql:
  listen: %s
  connect_address: %[3]s
  data_dir: %s/data
  pgpass: %[4]s/pgpass
  bin_dir: %s
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
  pg_hba: [host all all 127.0.0.1/32 md5, host replication all 127.0.0.1/32 md5]
  parameters: {unix_socket_directories: '', fsync: off}
`

// A patroni is one cluster node: a Patroni process and the PostgreSQL server that it manages.
type patroni struct {
	*program
	api, sql string // addresses of the REST API and of PostgreSQL
	dir, bin string
	config   string
}

func startPatroni(t *testing.T, name, servers string) *patroni {
	t.Helper()
	reference.Install(t, "/usr/bin/patroni", "patroni", "python3-kazoo")
	reference.Install(t, "/usr/lib/postgresql/*/bin/postgres", "postgresql")
	versions, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	p := &patroni{api: reference.FreeAddr(t), sql: reference.FreeAddr(t), dir: t.TempDir(), bin: slices.Max(versions)}
	p.config = writeFile(t, p.dir, "patroni.yml", fmt.Sprintf(patroniConfig, name, p.api, p.sql, p.dir, p.bin)+documentedConfig(t, "Patroni", servers))
	chownToPostgres(t, p.dir)
	t.Cleanup(p.crash)
	p.program = start(t, p.dir, name, "/usr/bin/patroni", p.config)
	return p
}

// chownToPostgres makes the user postgres the owner of dir if the test runs as root, because
// PostgreSQL refuses to run as root.
func chownToPostgres(t *testing.T, dir string) {
	t.Helper()
	if os.Getuid() != 0 {
		return
	}
	u, err := user.Lookup("postgres")
	if err != nil {
		t.Fatal(err)
	}
	uid, _ := strconv.Atoi(u.Uid)
	gid, _ := strconv.Atoi(u.Gid)
	if err := os.Chown(dir, uid, gid); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(dir), 0o711); err != nil {
		t.Fatal(err)
	}
}

// crash kills Patroni and its PostgreSQL, to simulate a machine failure.
func (p *patroni) crash() {
	if p.program != nil {
		p.kill()
	}
	text, err := os.ReadFile(p.dir + "/data/postmaster.pid")
	if err != nil {
		return // PostgreSQL is not running
	}
	first, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(first)
	in := fmt.Sprintf("/proc/%d/cwd", pid)
	if at, _ := os.Readlink(in); err != nil || at != p.dir+"/data" {
		return // the PID file is stale
	}
	syscall.Kill(pid, syscall.SIGQUIT) // PostgreSQL then stops its child processes too
	eventually(p.t, p.name+": PostgreSQL has ended", func() error {
		if _, err := os.Readlink(in); err == nil {
			return fmt.Errorf("process %d is still running", pid)
		}
		return nil
	})
}

// ctl runs a patronictl command and waits until it has taken effect.
func (p *patroni) ctl(what string) {
	p.t.Helper()
	if out, err := exec.CommandContext(p.t.Context(), "/usr/bin/patronictl", "-c", p.config, what, "--wait").CombinedOutput(); err != nil {
		p.t.Fatalf("patronictl %s: %v\n%s", what, err, out)
	}
}

// awaitLog waits until Patroni's log contains text.
func (p *patroni) awaitLog(text string) {
	p.t.Helper()
	eventually(p.t, p.name+" logs "+text, func() error {
		log, err := os.ReadFile(filepath.Join(p.dir, p.name+".log"))
		if err == nil && !strings.Contains(string(log), text) {
			err = errors.New("not in the log")
		}
		return err
	})
}

// awaitRole waits until the node has the given role, "leader" or "replica".
func (p *patroni) awaitRole(role string) {
	p.t.Helper()
	eventually(p.t, p.name+" is "+role, func() error {
		_, err := httpRequest("http://"+p.api+"/"+role, "")
		return err
	})
}

// exec runs an SQL statement, retrying until it succeeds and prints the wanted output.
func (p *patroni) exec(statement, want string) {
	p.t.Helper()
	eventually(p.t, p.name+": "+statement, func() error {
		cmd := exec.CommandContext(p.t.Context(), p.bin+"/psql", "-Atq", "-c", statement, "postgres://postgres:secret@"+p.sql+"/postgres")
		out, err := cmd.CombinedOutput()
		if got := strings.TrimSpace(string(out)); err != nil || got != want {
			return fmt.Errorf("%q (%v), want %q", got, err, want)
		}
		return nil
	})
}

func TestInteropPatroniFailsOver(t *testing.T) {
	reference.Interop(t)
	t.Parallel()
	service := startEnsemble(t)
	first := startPatroni(t, "first", service.Servers())
	first.awaitRole("leader")
	second := startPatroni(t, "second", service.Servers())
	second.awaitRole("replica")
	first.exec("CREATE TABLE visits AS SELECT 'home' AS page", "")

	killEach(t, service)
	first.awaitRole("leader")
	first.exec("INSERT INTO visits VALUES ('news')", "")
	second.exec("SELECT count(*) FROM visits", "2")

	first.crash()
	second.awaitRole("leader")
	second.exec("INSERT INTO visits VALUES ('shop') RETURNING page", "shop")
}
