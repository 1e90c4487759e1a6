package servercmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
)

func TestNewerApacheDataIsDetected(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	from := t.TempDir()
	dir, logFile := filepath.Join(from, DataFolder), filepath.Join(from, "version-2", "log.1")
	must(os.CopyFS(from, os.DirFS("../../../../zkserver/apache/testdata")))
	log, err := os.ReadFile(logFile)
	must(err)
	must(os.WriteFile(logFile, log[:400], 0o600))
	app := cmdline.NewApp(cmdline.Program{}, ServerCommand())
	app.Writer, app.ErrWriter = io.Discard, io.Discard
	must(app.Run([]string{"mw", "server", "import", "--data", dir, from}))

	check := func(when string, wantError bool, wantWarnings int) {
		t.Helper()
		s := new(settings)
		s.DataDir = from
		_, err := s.zooData()
		s.warnIfImportIsOutdated(dir)
		if (err != nil) != wantError || err != nil && !strings.Contains(err.Error(), "lacks, up to zxid 0xb") || len(s.Warnings) != wantWarnings {
			t.Errorf("%s: error %v, warnings %q", when, err, s.Warnings)
		}
	}
	check("after the import", false, 0)
	must(os.WriteFile(logFile, log, 0o600))
	check("after ZooKeeper has run again", true, 1)
	must(apacheRecord{Time: time.Unix(1, 0)}.write(dir))
	check("after ZooKeeper has run on a server that started empty", true, 0)
	must(apacheRecord{Time: time.Date(2037, 1, 1, 0, 0, 0, 0, time.UTC)}.write(dir))
	check("after older files were put back on a standalone server that started empty", false, 1)

	must(os.Remove(filepath.Join(dir, apacheRecordFile)))
	identity := filepath.Join(dir, "IDENTITY")
	must(os.Chtimes(identity, time.Time{}, time.Unix(1, 0)))
	check("without a record, in a directory that is older than the log", false, 1)
	must(os.Chtimes(identity, time.Time{}, time.Date(2037, 1, 1, 0, 0, 0, 0, time.UTC)))
	check("without a record, in a directory that is newer than the log", false, 0)

	must(new(apacheRecord).write(dir))
	must(os.Rename(filepath.Dir(logFile), filepath.Dir(logFile)+".old"))
	check("after version-2 was moved away", false, 0)
}

func TestImportWithoutLogStartsBesideTheLog(t *testing.T) {
	s := new(settings)
	s.DataDir, s.DataLogDir = t.TempDir(), t.TempDir()
	for _, dir := range []string{s.DataDir, s.DataLogDir} {
		if err := os.CopyFS(dir, os.DirFS("../../../../zkserver/apache/testdata")); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Remove(filepath.Join(s.DataDir, "version-2", "log.1")); err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(s.DataLogDir, DataFolder)
	app := cmdline.NewApp(cmdline.Program{}, ServerCommand())
	app.Writer, app.ErrWriter = io.Discard, io.Discard
	if err := app.Run([]string{"mw", "server", "import", "--no-log", "--data", dir, s.DataDir}); err != nil {
		t.Fatal(err)
	}
	if err := s.checkApacheData(dir); err != nil {
		t.Error(err)
	}
}

func TestImportHintForEnsembleMember(t *testing.T) {
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../../../zkserver/apache/testdata")); err != nil {
		t.Fatal(err)
	}
	_, err := configure(t, "--set", "dataDir="+dir, "--id", "2", "--member", "1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3")
	failure, ok := errors.AsType[*cmdline.Failure](err)
	if !ok || !strings.HasPrefix(failure.Hint, "import on one member only") {
		t.Errorf("got %#v", err)
	}
}

func TestDataFlagOfAUnitCannotHideApacheData(t *testing.T) {
	inConfigDir(t, "myid", "1")
	err := errors.Join(os.MkdirAll("data/version-2", 0o700), os.WriteFile("data/version-2/log.1", nil, 0o600),
		os.Mkdir("imported", 0o700), os.WriteFile("imported/IDENTITY", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	const member = " --id 1 --member 1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3"
	for _, tt := range []struct {
		config, data, flags string // the two variables, and the command line
		hint                string // empty if the server starts
	}{
		{"zoo.cfg", "", "--data empty", "set dataDir to a new directory"},
		{"zoo.cfg", "", "--data empty" + member, "move version-2 away"},
		{"zoo.cfg", "", "--data empty --join" + member, ""},
		{"zoo.cfg", "", "--data empty --set dataDir=other", ""},
		{"zoo.cfg", "", "--data imported", ""},
		{"zoo.cfg", "empty", "", ""},
		{"", "", "--config zoo.cfg --data empty", ""},
		{"", "", "--config zoo.cfg --data empty" + member, ""},
		{"other.cfg", "", "--config zoo.cfg --data empty", ""},
	} {
		t.Setenv("MW_SERVER_CONFIG", tt.config)
		t.Setenv("MW_SERVER_DATA", tt.data)
		_, err := configure(t, strings.Fields(tt.flags)...)
		failure, refused := errors.AsType[*cmdline.Failure](err)
		if tt.hint == "" && err != nil || tt.hint != "" && (!refused || !strings.Contains(failure.Hint, tt.hint)) {
			t.Errorf("%q: got %#v", tt, err)
		}
	}
}
