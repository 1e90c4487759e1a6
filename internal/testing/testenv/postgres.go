package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Postgres runs a PostgreSQL server until the test ends, and returns the directory of its Unix socket. The superuser
// "mw" needs no password. See [Conda].
func Postgres(t testing.TB) string {
	t.Helper()
	program := Conda(t, "postgres", "pg_ctl", "postgresql")
	dir := t.TempDir()
	control := func(args ...string) {
		args = append([]string{program, "-D", filepath.Join(dir, "data"), "-t", "300"}, args...)
		if os.Getuid() == 0 { // PostgreSQL needs another user ID.
			args = append([]string{"unshare", "--map-user=65534"}, args...)
		}
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	control("init", "-o", "--username mw --auth trust --encoding UTF8 --locale C --no-sync")
	control("start", "-l", filepath.Join(dir, "log"), "-o", "-F -h '' -k "+dir)
	t.Cleanup(func() { control("stop", "-m", "immediate") })
	return dir
}
