package zkserver

import (
	"errors"

	"golang.org/x/sys/unix"
)

// swapDirs swaps two directories. The swap is atomic if the file system supports RENAME_EXCHANGE;
// NFS and older versions of ZFS do not.
func swapDirs(a, b string) error {
	err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return swapDirsInSteps(a, b)
	}
	return err
}
