package servercmd

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
)

func TestDetectsOpenApacheLog(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "version-2"), 0o700); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(dir, "version-2", "log.1"))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := processWithLogOpen(dir), strconv.Itoa(os.Getpid()); got != want {
		t.Errorf("process %q has it open, want %s", got, want)
	}
	log.Close()
	if got := processWithLogOpen(dir); got != "" {
		t.Errorf("process %s has a closed log open", got)
	}
}

func TestImportRefusesAnOpenLog(t *testing.T) {
	s := newApacheSite(t, "")
	log, err := os.Open("logs/version-2/log.1")
	s.must(err)
	defer log.Close()
	s.mustFail(s.run(nil, "import --config zoo.cfg"), "has the log of data open")
	s.mustFail(s.run(nil, "import --data trial --log-dir logs data"), "has the log of data open")
}

func TestImportedDataHasTheOwnerOfApachesData(t *testing.T) {
	s, want := newApacheSite(t, ""), os.Geteuid()
	if want == 0 {
		want = 65534
		s.must(os.Chown("data/version-2", want, want))
	}
	s.must(s.run(nil, "import --config zoo.cfg"))
	names, _ := filepath.Glob("logs/mw/*") // The pattern is valid.
	for _, name := range append(names, "logs/mw", "data/"+whereFile) {
		info, err := os.Stat(name)
		s.must(err)
		if got := int(info.Sys().(*syscall.Stat_t).Uid); got != want {
			t.Errorf("%s belongs to account %d, want %d", name, got, want)
		}
	}
}
