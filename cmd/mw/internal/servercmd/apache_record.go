package servercmd

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/filetree"
	"github.com/mwqueue/mw/zkserver/apache"
)

// apacheRecordFile is the name of the [apacheRecord] in mw's data directory.
const apacheRecordFile = "APACHE"

// An apacheRecord states how much of Apache ZooKeeper's history a data directory has taken over. It lets
// the server detect that ZooKeeper has run again, after a rollback or a postponed migration.
type apacheRecord struct {
	Dirs []string  `json:"dirs,omitempty"` // ZooKeeper's directories; empty if Time is the time of the record
	Zxid int64     `json:"zxid"`
	Time time.Time `json:"time,omitzero"` // of ZooKeeper's last transaction, or of the record

	NoLog       bool `json:"noLog,omitempty"`       // the import has given up ZooKeeper's log
	Initialized bool `json:"initialized,omitempty"` // the server has used up the marker file of db.autocreate=false
}

// recordOf returns a record of the current end of ZooKeeper's data in the given directories.
func recordOf(dirs ...string) (r apacheRecord, err error) {
	for _, dir := range dirs {
		if dir, err = filepath.Abs(dir); err != nil {
			return r, err
		}
		r.Dirs = append(r.Dirs, dir)
	}
	r.Dirs = slices.Compact(r.Dirs)
	end, err := apache.ReadPosition(r.Dirs...)
	r.Zxid, r.Time = end.Zxid, end.Time
	return r, err
}

// write stores the record durably in the data directory dir.
func (r apacheRecord) write(dir string) error {
	err := filetree.WriteAtomically(dir, apacheRecordFile, filepath.Join(dir, apacheRecordFile), func(f *os.File) error {
		return errors.Join(json.NewEncoder(f).Encode(r), f.Sync())
	})
	if err != nil {
		return err
	}
	return filetree.SyncDir(dir)
}

func readApacheRecord(dir string) (r apacheRecord, err error) {
	name := filepath.Join(dir, apacheRecordFile)
	text, err := os.ReadFile(name)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%s: %w", name, err)
	}
	return r, nil
}

func (r apacheRecord) position() apache.Position { return apache.Position{Zxid: r.Zxid, Time: r.Time} }

// provesOutdated reports whether ZooKeeper's data at now has a transaction that the data directory cannot
// have. A member that started without data may have received all earlier transactions from its ensemble.
func (r apacheRecord) provesOutdated(now apache.Position) bool {
	if len(r.Dirs) == 0 {
		return now.Time.After(r.Time)
	}
	return now.After(r.position())
}

// newerDataError refuses the data directory dir, because ZooKeeper's data has advanced to now.
func newerDataError(apacheDirs []string, now apache.Position, dir, hint string) error {
	err := fmt.Errorf("%s contains transactions of Apache ZooKeeper that %s lacks, up to %s",
		apacheDirs[len(apacheDirs)-1], dir, describePosition(now))
	return &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: hint}
}

func describePosition(p apache.Position) string {
	if p.Time.IsZero() {
		return fmt.Sprintf("zxid %#x", p.Zxid)
	}
	return fmt.Sprintf("zxid %#x (%s)", p.Zxid, p.Time.Local().Format(time.RFC3339))
}
