package ensemble

import (
	"errors"
	"io/fs"

	"github.com/mwqueue/mw/zkserver/internal/membership"
	"github.com/mwqueue/mw/zkserver/wal"
)

// A DirInfo describes a data directory.
type DirInfo struct {
	HasData  bool  // false for a missing directory, and for a member that has never joined an ensemble
	BaseZxid int64 // the zxid of the import or restore that the data started from, or 0
}

// ReadDirInfo describes the data directory dir, which may be in use.
func ReadDirInfo(dir string) (DirInfo, error) {
	lines, err := wal.ReadIdentity(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return DirInfo{}, nil
	}
	if err != nil {
		return DirInfo{}, err
	}
	id, err := membership.DecodeIdentity(lines)
	return DirInfo{HasData: id.InEnsemble(), BaseZxid: id.BaseZxid}, err
}
