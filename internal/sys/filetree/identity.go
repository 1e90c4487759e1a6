package filetree

import (
	"fmt"
	"hash/crc32"
	"os"
	"sync"
	"syscall"
)

// This file identifies directories, so that a worker can detect that its working directory only has
// the same path as the submitter's directory. It writes nothing to the directory.

// A kind classifies a file system by what its inode numbers prove.
type kind string

const (
	local   kind = "local" // attached to one machine, which may export it
	network kind = "net"   // mounted from a server, with the server's inode numbers
	unknown kind = "other" // may invent inode numbers, as FUSE does
)

// An identity describes a directory as one process sees it.
type identity struct {
	kind          kind
	host, boot    uint32 // checksums of the host name and of the kernel's boot ID
	device, inode uint64
}

const format = "%s %x %x %x %x"

var thisMachine = sync.OnceValues(func() (host string, boot []byte) {
	host, _ = os.Hostname()
	boot, err := bootID()
	if err != nil {
		boot = []byte(host)
	}
	return host, boot
})

// DirID returns the ID of a directory, or "" if the directory cannot be examined.
func DirID(dir string) string {
	var stat syscall.Stat_t
	if syscall.Stat(dir, &stat) != nil {
		return ""
	}
	host, boot := thisMachine()
	return fmt.Sprintf(format, kindOf(dir), crc32.ChecksumIEEE([]byte(host)), crc32.ChecksumIEEE(boot), stat.Dev, stat.Ino)
}

func parse(text string) (id identity, ok bool) {
	_, err := fmt.Sscanf(text, format, &id.kind, &id.host, &id.boot, &id.device, &id.inode)
	return id, err == nil
}

// differ reports whether two IDs of one path belong to different directories. When in doubt, it returns false.
func differ(first, second string) bool {
	a, okA := parse(first)
	b, okB := parse(second)
	switch {
	case !okA || !okB:
		return false
	case a.kind == local && b.kind == network, a.kind == network && b.kind == local:
		return a.inode != b.inode
	case a.kind != local || b.kind != local:
		return false
	case a.boot != b.boot: // Device numbers may change in a reboot.
		return a.host != b.host
	}
	// Containers share a kernel. On one host, a new inode means that the directory was created again.
	return a.device != b.device || a.host != b.host && a.inode != b.inode
}

// IsOtherDir reports whether dir is certainly not the directory with the given ID.
func IsOtherDir(dir, id string) bool { return differ(id, DirID(dir)) }
