package connect

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// AccessFile reads the file that --access names, or the first where they belong. Without one
// the path is "" and the file nil.
func AccessFile(c *cli.Context) (path string, file *access.File, err error) {
	named := cmdline.Global(c, "access")
	if named == access.None {
		return "", nil, nil
	}
	if path = named; path == "" {
		if path, err = access.Find(); path == "" {
			return "", nil, err
		}
	}
	file, err = access.Read(path)
	switch {
	case errors.Is(err, fs.ErrPermission):
		return path, nil, cmdline.WithHint(err, "it is another user's; --access none goes without a file")
	case errors.Is(err, fs.ErrNotExist):
		hint := `"mw access issue" makes one, where the authority is`
		if os.Getenv("MW_ACCESS") == named {
			hint = "MW_ACCESS names it; " + hint
		}
		return path, nil, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: hint}
	case err != nil:
		return path, nil, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: "--access none goes without a file"}
	}
	return path, file, nil
}

// RequiredRole is what the processes that do the work need; what others may do the service says.
var RequiredRole = map[string]task.Role{"master": task.RoleMaster, "worker": task.RoleWorker}

// configureDial says how connections are made: as flags say of TLS, else as the file does, if there is one.
func configureDial(c *cli.Context, cfg *coordinator.Config, path string, file *access.File) error {
	dial, said, err := TLSDialer(c)
	cfg.Dial = dial
	if file == nil || err != nil || said && file.Identity == access.X509 {
		return err
	}
	if needed := RequiredRole[c.Command.Name]; needed != 0 && !file.Role.Permits(needed) {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s is a %s's, and %q needs a %s's", path, file.Role, c.Command.HelpName, needed),
			Code: cmdline.ExitDenied, Hint: fmt.Sprintf(`"mw access issue --role %s %s" makes one, where the authority is`, needed, cmp.Or(file.Name, "NAME")),
		}
	}
	if access.OpenToOthers(path) {
		console.Notef("warning: other users of this machine can read %s, and do what it permits: chmod 600 %[1]s", path)
	}
	current := file.Follow()
	cfg.Role, cfg.Identities, cfg.Auth = file.Role, file.Identities, current.User
	if file.Identity == access.X509 {
		if err := file.CheckTime(time.Now()); err != nil {
			return cmdline.WithHint(err, "%s", cmdline.AccessHint(err))
		}
		cfg.Dial = current.Dial
	} else {
		cfg.Dial = current.Fresh(cfg.Dial)
	}
	return nil
}

// UsesTLS reports whether connections are made over TLS.
func UsesTLS(c *cli.Context) bool {
	if dial, said, _ := TLSDialer(c); said {
		return dial != nil
	}
	_, file, _ := AccessFile(c)
	return file != nil && file.Identity == access.X509
}

// serversOf is where the service is: as the flag says, else the file, else on this machine.
func serversOf(c *cli.Context, file *access.File) string {
	text := cmdline.Global(c, "servers")
	if text == "" && file != nil {
		text = file.Servers
	}
	return cmp.Or(text, "127.0.0.1:2181")
}

// Servers is serversOf for those who only show it, after a connection was made or tried.
func Servers(c *cli.Context) string {
	_, file, _ := AccessFile(c)
	return serversOf(c, file)
}

// KeyFile is the file with the key by which this process shows who it is, or "". isAccess: it is an access
// file.
func KeyFile(c *cli.Context) (path string, isAccess bool) {
	if key := cmdline.Global(c, "tls-key"); key != "" {
		return key, false
	}
	if cert := cmdline.Global(c, "tls-cert"); cert != "" {
		return cert, false
	}
	path, _, _ = AccessFile(c) // what is wrong with it, connecting says
	return path, path != ""
}
