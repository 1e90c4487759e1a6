package taskfile

import (
	"slices"

	"github.com/mwqueue/mw/internal/policy/unversioned"
)

const (
	versionField = "version"

	// scriptField is the field of version 1 that "run" replaces.
	scriptField = "script"
)

// readVersion reports whether the file's top level states its version, which must be 2.
func (r *parser) readVersion(top []pair) (isStated bool, _ error) {
	i := slices.IndexFunc(top, func(p pair) bool { return p.name == versionField })
	if i < 0 {
		return false, nil
	}
	switch text, err := r.text(top[i].value, versionField); {
	case err != nil:
		return false, err
	case text == "1":
		return false, placeOf(top[i].value).errorf("%v", unversioned.ErrVersion1)
	case text != "2":
		return false, placeOf(top[i].value).errorf("version is %.20q, but this mw reads only version 2", text)
	}
	return true, nil
}
