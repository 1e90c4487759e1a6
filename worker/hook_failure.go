package worker

import "strings"

// hookLacksDir reports whether a hook must run in a scratch directory instead of its own. A missing directory may
// be the failure that the hook reports. A hook that names a file in the directory needs another worker instead.
func (a *attempt) hookLacksDir() bool {
	s := &a.spec
	if s.HookOf == "" || s.Shell == "" || s.Image != "" || strings.Contains(s.Shell, "./") {
		return false
	}
	_, err := statAsUser(a.runAs(), s.Dir)
	return err != nil
}
