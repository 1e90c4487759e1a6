package caller

import (
	"fmt"
	"os"
	"os/user"
)

// Variable is the environment variable that overrides the local user name.
const Variable = "MW_USER"

// LocalUser returns the name that this process claims: the value of [Variable], or else the name of
// its Unix account. It returns "" if there is no such name, or if the check function rejects it.
func LocalUser(check func(name string) error) string {
	if name := localName(); check(name) == nil {
		return name
	}
	return ""
}

// CheckLocalUser returns an error if [LocalUser] discards an invalid name. The name "-" requests no owner.
func CheckLocalUser(check func(name string) error) error {
	name := localName()
	if err := check(name); err != nil && name != "" && name != "-" {
		return fmt.Errorf("your tasks have no owner until you set %s to a valid name: %w", Variable, err)
	}
	return nil
}

func localName() string {
	name := os.Getenv(Variable)
	if name == "" {
		if u, err := user.Current(); err == nil {
			name = u.Username
		}
	}
	return name
}
