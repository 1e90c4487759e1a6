package caller

import (
	"os"
	"os/user"
)

// Variable is the environment variable that overrides the local user name.
const Variable = "MW_USER"

// LocalUser returns the name that this process claims: the value of [Variable], or else the name of
// its Unix account. It returns "" if there is no such name, or if the check function rejects it.
func LocalUser(check func(name string) error) string {
	name := os.Getenv(Variable)
	if name == "" {
		if u, err := user.Current(); err == nil {
			name = u.Username
		}
	}
	if check(name) != nil {
		return ""
	}
	return name
}
