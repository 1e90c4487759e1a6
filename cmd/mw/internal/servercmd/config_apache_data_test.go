package servercmd

import (
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/zkserver"
	"github.com/urfave/cli/v2"
)

const threeMembers = "initLimit=10\nsyncLimit=5\nserver.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4\nserver.3=127.0.0.1:5:6\n"

// An apacheSite is a current directory with a zoo.cfg, whose dataDir is "data" and whose dataLogDir is "logs".
type apacheSite struct {
	*testing.T
	log []byte // Apache ZooKeeper's whole log, which ends at zxid 0xb
}

// newApacheSite creates a site whose ZooKeeper has written the start of the log. The lines are added to zoo.cfg.
func newApacheSite(t *testing.T, lines string) apacheSite {
	s := apacheSite{T: t}
	snapshot, err := os.ReadFile("../../../../zkserver/apache/testdata/version-2/snapshot.0")
	s.must(err)
	s.log, err = os.ReadFile("../../../../zkserver/apache/testdata/version-2/log.1")
	s.must(err)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	_, port, _ := net.SplitHostPort(l.Addr().String())
	l.Close()
	t.Chdir(t.TempDir())
	s.write("zoo.cfg", "dataDir=data\ndataLogDir=logs\nclientPortAddress=127.0.0.1\nclientPort="+port+"\nadmin.enableServer=false\n"+lines)
	s.write("data/myid", "3")
	s.write("data/version-2/snapshot.0", string(snapshot))
	s.write("logs/version-2/log.1", string(s.log[:400]))
	return s
}

func (s apacheSite) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s apacheSite) write(name, text string) {
	s.Helper()
	s.must(errors.Join(os.MkdirAll(filepath.Dir(name), 0o700), os.WriteFile(name, []byte(text), 0o600)))
}

func (s apacheSite) runApacheAgain() { s.write("logs/version-2/log.1", string(s.log)) }

// setCreationYear dates mw's data directory before or after ZooKeeper's log.
func (s apacheSite) setCreationYear(year int) {
	s.must(os.Chtimes("logs/mw/IDENTITY", time.Time{}, time.Date(year, 6, 1, 0, 0, 0, 0, time.UTC)))
}

func (s apacheSite) removeApacheData() {
	s.must(errors.Join(os.RemoveAll("data/version-2"), os.RemoveAll("logs/version-2")))
}

// run runs "mw server". If action is not nil, it replaces the server.
func (s apacheSite) run(action cli.ActionFunc, args string) error {
	command := ServerCommand()
	if action != nil {
		command.Action = action
	}
	app := cmdline.NewApp(cmdline.Program{}, command)
	app.Writer, app.ErrWriter = io.Discard, io.Discard
	return app.Run(strings.Fields("mw server " + args))
}

// start opens a server as "mw server" does, and closes it again.
func (s apacheSite) start() (given *settings, cfg zkserver.Config, err error) {
	err = s.run(func(c *cli.Context) (err error) {
		if given, cfg, err = settingsAndConfig(c); err != nil {
			return err
		}
		cfg.Listen, cfg.Ensemble.Listen, cfg.OwnProcess = "127.0.0.1:0", "127.0.0.1:0", false
		cfg.SegmentBytes = minSegment + segmentReserve
		server, err := zkserver.Open(cfg)
		if err != nil {
			return err
		}
		return errors.Join(given.recordStart(c, cfg.Dir), server.Close())
	}, "--config zoo.cfg")
	return given, cfg, err
}

// mustStart starts the server, which must not warn about its data.
func (s apacheSite) mustStart() zkserver.Predecessor {
	s.Helper()
	given, cfg, err := s.start()
	s.must(err)
	for _, w := range given.Warnings {
		if strings.HasPrefix(w.Key, "data") {
			s.Errorf("warning: %s", w)
		}
	}
	return cfg.Ensemble.Predecessor
}

func (s apacheSite) mustRefuse(want string) {
	s.Helper()
	_, _, err := s.start()
	s.mustFail(err, want)
}

func (s apacheSite) mustFail(err error, want string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.Errorf("got the error %v, want %q", err, want)
	}
}

func TestNewerApacheDataIsRefused(t *testing.T) {
	const newer = "lacks, up to zxid 0xb"
	s := newApacheSite(t, "")
	s.mustRefuse("has not been imported")
	s.must(s.run(nil, "--config zoo.cfg --check"))
	s.must(s.run(nil, "import --config zoo.cfg"))
	s.mustStart()
	s.mustFail(s.run(nil, "import --config zoo.cfg"), "is not empty")
	s.runApacheAgain()
	s.mustRefuse(newer)
	s.mustFail(s.run(nil, "--config zoo.cfg --check"), newer)

	for _, emptyStart := range []time.Time{time.Unix(1, 0), time.Date(2037, 1, 1, 0, 0, 0, 0, time.UTC)} {
		s.must(apacheRecord{Time: emptyStart}.write("logs/mw"))
		s.mustRefuse(newer)
	}
	s.write("logs/mw/"+apacheRecordFile, "{")
	s.mustRefuse(apacheRecordFile)

	s.must(os.Remove("logs/mw/" + apacheRecordFile)) // as after a restore
	s.mustRefuse(newer)
	s.removeApacheData()
	s.mustStart()
}

func TestRestoredDataStartsNextToOlderApacheData(t *testing.T) {
	s := newApacheSite(t, "")
	s.must(s.run(nil, "import --config zoo.cfg"))
	s.must(s.run(nil, "backup --data logs/mw backup"))
	s.must(os.RemoveAll("logs/mw"))
	s.must(s.run(nil, "restore --data logs/mw backup"))
	s.setCreationYear(1970)
	s.mustRefuse("lacks")
	s.setCreationYear(2037)
	s.mustStart()
	s.runApacheAgain()
	s.mustRefuse("lacks")
}

func TestOutdatedImportOutsideDataDirIsRefused(t *testing.T) {
	s := newApacheSite(t, "")
	s.must(s.run(nil, "import --data other --log-dir logs data"))
	s.must(s.run(nil, "--data other --check"))
	s.runApacheAgain()
	s.mustFail(s.run(nil, "--data other --check"), "lacks, up to zxid 0xb")
	s.must(os.Remove("other/" + apacheRecordFile))
	s.must(s.run(nil, "--data other --check"))
}

// Releases before 1.7.0 store neither a record nor a base zxid in a restored directory.
func TestUnrecordedDirectoryIsComparedByTime(t *testing.T) {
	s := newApacheSite(t, "")
	s.must(os.Rename("logs/version-2", "logs/away"))
	s.must(os.Rename("data/version-2", "data/away"))
	s.mustStart()
	s.must(errors.Join(os.Remove("logs/mw/"+apacheRecordFile), os.Rename("logs/away", "logs/version-2")))
	s.setCreationYear(2037)
	s.mustStart()
	s.setCreationYear(1970)
	s.mustRefuse("lacks")
}

func TestImportWithoutLogStartsBesideTheLog(t *testing.T) {
	for _, form := range []string{"--config zoo.cfg", "--data logs/mw data"} {
		t.Run(form, func(t *testing.T) {
			s := newApacheSite(t, "")
			s.must(s.run(nil, "import --no-log "+form))
			s.mustStart()
		})
	}
}

func TestMemberWithApacheDataWaitsAndCanStillImport(t *testing.T) {
	s := newApacheSite(t, "initLimit=10\nsyncLimit=5\ndynamicConfigFile=members\n")
	s.write("members", threeMembers[strings.Index(threeMembers, "server."):])
	s.mustStart()
	s.runApacheAgain()
	if got, want := s.mustStart(), (zkserver.Predecessor{HasData: true, Zxid: 0xb}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if record, err := readApacheRecord("logs/mw"); err != nil || record.Zxid != 0xb {
		t.Errorf("got the record %+v, %v", record, err)
	}

	s.write("data/version-2/currentEpoch", "2")
	s.write("logs/mw/notes", "the operator's file")
	s.must(s.run(nil, "import --config zoo.cfg"))
	if !exists("logs/mw/notes") {
		t.Error("the import has removed a file that is not the server's")
	}
	if info, err := zkserver.ReadDirInfo("logs/mw"); err != nil || info != (zkserver.DirInfo{HasData: true, BaseZxid: 0x2_0000_0000}) {
		t.Errorf("got %+v, %v", info, err)
	}
	s.mustStart()
}

func TestImportRefusesMixedFormsAndARunningServer(t *testing.T) {
	s := newApacheSite(t, "")
	for _, args := range []string{"data", "--data other", "--log-dir logs"} {
		s.mustFail(s.run(nil, "import --config zoo.cfg "+args), "--config takes all directories")
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr().String())
	s.write("running.cfg", "dataDir=data\ndataLogDir=logs\nclientPortAddress=127.0.0.1\nclientPort="+port)
	s.mustFail(s.run(nil, "import --config running.cfg"), "is in use")
	if exists("logs/mw") || exists("data/"+whereFile) {
		t.Error("a refused import has left files")
	}
}

func TestEmptyTreeNeedsTheMarkerWithoutAutocreate(t *testing.T) {
	t.Run("Standalone", func(t *testing.T) {
		s := newApacheSite(t, "db.autocreate=false\n")
		s.removeApacheData()
		s.mustRefuse("db.autocreate=false")
		s.write("data/initialize", "")
		s.mustStart()
		s.mustStart()
		s.must(os.RemoveAll("logs/mw"))
		s.mustRefuse("db.autocreate=false")
	})
	t.Run("Member", func(t *testing.T) {
		s := newApacheSite(t, "db.autocreate=false\n"+threeMembers)
		s.removeApacheData()
		for start := range 2 {
			if !s.mustStart().NoEmptyTree {
				t.Errorf("start %d: a member without the marker may found an ensemble", start+1)
			}
		}
		s.write("logs/initialize", "")
		if s.mustStart().NoEmptyTree || exists("logs/initialize") || s.mustStart().NoEmptyTree {
			t.Error("the marker was not used up, or its effect has ended before the member has joined an ensemble")
		}
	})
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
