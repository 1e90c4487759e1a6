package outboxtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/mwqueue/mw/internal/testing/testenv"
)

func TestInteropOutbox(t *testing.T) {
	if os.Getenv("MW_INTEROP") == "" {
		t.Skip("needs PostgreSQL and Django; set MW_INTEROP=1")
	}
	pytest := testenv.Conda(t, "outbox", "pytest", "postgresql", "python=3.14", "django=6.0", "psycopg", "pytest")
	root, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("OUTBOX_POSTGRES", startPostgres(t, filepath.Dir(pytest)))
	t.Setenv("MW_BINARY", filepath.Join(root, "bin/mw"))
	t.Run("Go", func(t *testing.T) {
		run(t, exec.Command("go", "test", "-C", "databases", "-count=1", "-vet=off", "-gcflags=modernc.org/...=-N -l -dwarf=false"))
	})
	t.Run("Django", func(t *testing.T) {
		run(t, exec.Command(pytest, "--tb=short", filepath.Join(root, "python/tests/outbox_cases.py")))
	})
}

// startPostgres returns the directory of a new server's Unix socket.
func startPostgres(t *testing.T, bin string) string {
	dir := t.TempDir()
	control := func(args ...string) {
		args = append([]string{filepath.Join(bin, "pg_ctl"), "-D", filepath.Join(dir, "data"), "-t", "300"}, args...)
		if os.Getuid() == 0 { // PostgreSQL needs another user ID.
			args = append([]string{"unshare", "--map-user=65534"}, args...)
		}
		run(t, exec.Command(args[0], args[1:]...))
	}
	control("init", "-o", "--username mw --auth trust --encoding UTF8 --locale C --no-sync")
	control("start", "-l", filepath.Join(dir, "log"), "-o", "-F -h '' -k "+dir)
	t.Cleanup(func() { control("stop", "-m", "immediate") })
	return dir
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
