package daemoncmd

import (
	"net"
	"os"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/urfave/cli/v2"
)

// devAccess reports whether "mw dev" admits other accounts, and describes who can submit for the start-up summary.
func devAccess(c *cli.Context) (isShared bool, summary string) {
	owner := socket.AccountName(os.Geteuid())
	everyone := "every account on this machine can run commands as " + owner
	if host, _, _ := net.SplitHostPort(c.String("listen")); !cmdline.IsLoopback(host) {
		return true, "anyone who can connect can run commands as " + owner
	}
	if c.Bool("shared") {
		return true, everyone
	}
	if os.Geteuid() != 0 {
		owner += " and root"
	}
	return false, "only " + owner + "; --shared opens it to the whole machine"
}
