package filetree

import "golang.org/x/sys/unix"

func kindOf(dir string) kind {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return unknown
	}
	switch unix.ByteSliceToString(fs.Fstypename[:]) {
	case "apfs", "hfs":
		return local
	case "nfs":
		return network
	}
	return unknown
}

// bootID identifies the running kernel. The host name cannot, because a Mac changes it with its network.
func bootID() ([]byte, error) {
	id, err := unix.Sysctl("kern.bootsessionuuid")
	return []byte(id), err
}
