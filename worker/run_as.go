package worker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/mwqueue/mw/worker/account"
)

// ErrRunAs is wrapped by the error that [New] returns if [Config].RunAs is invalid or a directory
// is unsuitable for it.
var ErrRunAs = errors.New("worker: run-as")

// secretVariables lists the environment variables that point to credentials. Commands do not
// inherit them.
var secretVariables = []string{"MW_ACCESS", "CREDENTIALS_DIRECTORY"}

// findAccount looks up the run-as user, and returns nil if none is configured. It resolves and
// checks the configured directories, and adapts c.Env to that user.
func (c *Config) findAccount() (*account.Account, error) {
	if c.RunAs == "" && !c.RunAsOwner {
		return nil, nil
	}
	if c.RunAsOwner && c.Coordinator.Identities == nil {
		c.Log.Warn().Msg("without access files, anyone who can reach ZooKeeper can run tasks as any owner; see \"mw help access\"")
	}
	a, err := account.Find(cmp.Or(c.RunAs, standIn))
	if err == nil {
		c.Dir, err = account.Resolve(c.Dir)
	}
	if err == nil && c.Keep != "" {
		if c.Keep, err = account.Resolve(c.Keep); err == nil {
			err = a.CheckFixed(c.Keep)
		}
	}
	if err == nil {
		c.Env, err = environFor(a, c.Env)
	}
	if err == nil {
		err = c.checkProgramsFor(a)
	}
	return a, wrapRunAs(err)
}

func wrapRunAs(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", ErrRunAs, err)
}

// warnIfKeyReadable logs a warning if commands can read the worker's private key.
func (c *Config) warnIfKeyReadable(a *account.Account) {
	if c.KeyFile == "" || len(c.Guard) == 0 {
		return
	}
	log := c.Log.Warn().Str("path", c.KeyFile)
	switch {
	case a == nil:
		log.Msg("commands can read this worker's key and impersonate the worker; use --run-as USER to prevent that")
	case a.Do(func() error { return a.Access(c.KeyFile, unix.R_OK) }) == nil:
		log.Str("user", a.Name).Msg("the run-as user can read this worker's key and impersonate the worker; run chmod 600 on the key file")
	}
}

// environFor adapts env to the run-as user. It sets HOME, USER and LOGNAME. It also removes
// directories that the user cannot access from TMPDIR and PATH.
func environFor(a *account.Account, env []string) ([]string, error) {
	tmp, path := lookupEnv(env, "TMPDIR"), filepath.SplitList(lookupEnv(env, "PATH"))
	err := a.Do(func() error {
		if tmp != "" && a.Access(tmp, unix.W_OK|unix.X_OK) != nil {
			tmp = ""
		}
		path = slices.DeleteFunc(path, func(dir string) bool { return a.Access(dir, unix.X_OK) != nil })
		return nil
	})
	env = slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		return strings.HasPrefix(entry, "TMPDIR=") || strings.HasPrefix(entry, "PATH=")
	})
	if tmp != "" {
		env = append(env, "TMPDIR="+tmp)
	}
	if len(path) > 0 {
		env = append(env, "PATH="+strings.Join(path, string(filepath.ListSeparator)))
	}
	return append(env, "HOME="+a.Home, "USER="+a.Name, "LOGNAME="+a.Name), err // later entries override earlier ones
}

// checkProgramsFor returns an error if the account cannot execute one of the handler programs.
func (c *Config) checkProgramsFor(a *account.Account) error {
	return a.Do(func() error {
		for name, path := range c.Programs {
			if err := checkExecutable(a, path); err != nil {
				return fmt.Errorf("handler %s: user %s cannot execute it: %w", name, a.Name, err)
			}
		}
		return nil
	})
}

// makeScratchRoot creates the parent directory of all scratch directories.
func (d *directory) makeScratchRoot() error {
	root := filepath.Join(d.path, "scratch")
	if d.runAs == nil {
		return os.MkdirAll(root, 0o700)
	}
	for _, dir := range []string{d.path, root} {
		if err := d.runAs.MakeWay(dir); err != nil {
			return wrapRunAs(err)
		}
	}
	return nil
}

// statAsUser stats a task's working directory with the permissions of an account.
func statAsUser(a *account.Account, dir string) (info fs.FileInfo, err error) {
	err = a.Do(func() (err error) {
		if info, err = os.Stat(dir); err != nil || a == nil || !info.IsDir() {
			return err
		}
		return a.Access(dir, unix.X_OK)
	})
	if a != nil && errors.Is(err, fs.ErrPermission) {
		err = fmt.Errorf("this worker runs commands in the account %s, which has no permission to enter %s; use another directory, or --input and --fetch", a.Name, dir)
	}
	return info, err
}
