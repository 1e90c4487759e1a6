package connect

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// AccessFile reads the access file named by --access, or the first one in the default locations. If
// there is none, it returns an empty path and a nil file.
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
		return path, nil, cmdline.WithHint(err, "the file belongs to another user; use --access none to connect without it")
	case errors.Is(err, fs.ErrNotExist):
		hint := `create it with "mw access issue" on the machine that has the certificate authority`
		if os.Getenv("MW_ACCESS") == named {
			hint = "the path comes from MW_ACCESS; " + hint
		}
		return path, nil, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: hint}
	case err != nil:
		return path, nil, &cmdline.Failure{Err: err, Code: cmdline.ExitUsage, Hint: "use --access none to connect without an access file"}
	}
	return path, file, nil
}

// RequiredRole maps the commands "mw master" and "mw worker" to the role that their access file
// must have. For other commands, the servers' ACLs decide what is permitted.
var RequiredRole = map[string]task.Role{"master": task.RoleMaster, "worker": task.RoleWorker}

// configureDial sets up TLS and authentication in cfg. The TLS flags take precedence over the
// access file.
func configureDial(c *cli.Context, cfg *coordinator.Config, path string, file *access.File) error {
	dial, explicit, err := TLSDialer(c)
	cfg.Dial = dial
	if file == nil || err != nil || explicit && file.Identity == access.X509 {
		return err
	}
	if needed := RequiredRole[c.Command.Name]; needed != 0 && !file.Role.Permits(needed) {
		return &cmdline.Failure{
			Err:  fmt.Errorf("%s has the role %s, but %q needs the role %s", path, file.Role, c.Command.HelpName, needed),
			Code: cmdline.ExitDenied, Hint: fmt.Sprintf(`run "mw access issue --role %s %s" on the machine that has the certificate authority`, needed, cmp.Or(file.Name, "NAME")),
		}
	}
	if access.OpenToOthers(path) {
		console.Notef("warning: other users of this machine can read the credentials in %s; run chmod 600 %[1]s", path)
	}
	current := file.Follow()
	cfg.Role, cfg.Identities, cfg.Auth = file.Role, file.Identities, current.User
	if file.Managed && cmdline.Global(c, "servers") == "" {
		cfg.CurrentServers = followServers(current)
	}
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

// followServers returns a function that lists the servers in an access file. It reloads the file at most
// once per second, because a worker calls it for every command.
func followServers(current *access.Current) func() []string {
	type listing struct {
		servers []string
		read    time.Time
	}
	var last atomic.Pointer[listing]
	return func() []string {
		l := last.Load()
		if l == nil || time.Since(l.read) >= time.Second {
			l = &listing{strings.Split(current.File().Servers, ","), time.Now()}
			last.Store(l)
		}
		return l.servers
	}
}

// UsesTLS reports whether the command connects over TLS.
func UsesTLS(c *cli.Context) bool {
	if dial, explicit, _ := TLSDialer(c); explicit {
		return dial != nil
	}
	_, file, _ := AccessFile(c)
	return file != nil && file.Identity == access.X509
}

// namedServers returns the connect string from --servers, MW_SERVERS or the access file. It is empty for the default.
func namedServers(c *cli.Context, file *access.File) string {
	text := coordinator.ServersFromEnv()
	if cmdline.GlobalContext(c, "servers") != nil {
		text = cmdline.Global(c, "servers")
	}
	if text == "" && file != nil {
		text = file.Servers
	}
	return text
}

// NamedServers is like [Servers], but returns "" for the default, so that a child process also checks the server's account.
func NamedServers(c *cli.Context) string {
	_, file, _ := AccessFile(c)
	return namedServers(c, file)
}

// serversOf returns the connect string.
func serversOf(c *cli.Context, file *access.File) string {
	return cmp.Or(namedServers(c, file), coordinator.DefaultServer)
}

// Servers returns the connect string for use in messages. It ignores errors in the access file.
func Servers(c *cli.Context) string {
	_, file, _ := AccessFile(c)
	return serversOf(c, file)
}

// KeyFile returns the path of the file that holds this process's private key, or "". isAccess
// reports whether it is an access file.
func KeyFile(c *cli.Context) (path string, isAccess bool) {
	if key := cmdline.Global(c, "tls-key"); key != "" {
		return key, false
	}
	if cert := cmdline.Global(c, "tls-cert"); cert != "" {
		return cert, false
	}
	path, _, _ = AccessFile(c) // errors are reported when the command connects
	return path, path != ""
}
