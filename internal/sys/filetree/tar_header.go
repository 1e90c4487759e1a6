package filetree

import (
	"archive/tar"
	"io/fs"
	"strings"
	"time"
)

// FormatHeader is the HTTP header in which a worker names the layout of an archive. A download can resume
// only within one layout.
const FormatHeader = "Mw-Archive-Format"

// A hard link is archived as a regular file with a PAX comment, because clients of version 1.1.0 would
// extract tar's own link entries as empty files.
const (
	commentRecord   = "comment"
	hardLinkComment = "hard link to "
)

// TarHeader returns the header of an entry. The link is the target of a symbolic link. For a regular file,
// it is another name of that file, or "".
func TarHeader(name string, mode fs.FileMode, size int64, modified time.Time, link string) *tar.Header {
	h := &tar.Header{
		Name: name, Mode: int64(UnixPermissions(mode)), ModTime: modified,
		Format: tar.FormatPAX, PAXRecords: make(map[string]string),
	}
	switch mode.Type() {
	case fs.ModeDir:
		h.Typeflag, h.Name = tar.TypeDir, name+"/"
	case fs.ModeSymlink:
		h.Typeflag, h.Linkname = tar.TypeSymlink, link
	default:
		h.Typeflag, h.Size = tar.TypeReg, size
		if link != "" {
			h.PAXRecords[commentRecord] = hardLinkComment + link
		}
	}
	return h
}

// HardLinkOf returns the other name that [TarHeader] has recorded for a regular file, or "".
func HardLinkOf(h *tar.Header) string {
	if name, ok := strings.CutPrefix(h.PAXRecords[commentRecord], hardLinkComment); ok {
		return name
	}
	return ""
}
