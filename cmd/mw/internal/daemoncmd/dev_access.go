package daemoncmd

import (
	"net"
	"os"
	"os/user"
	"strconv"
	"sync"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/socket"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

// devAccess decides who may connect to the ports of "mw dev".
type devAccess struct {
	summary   string // who can submit, for the start-up summary
	isPrivate bool
	log       zerolog.Logger
	reported  sync.Map // the refused accounts that have been logged
}

// newDevAccess makes "mw dev" private if it listens on loopback and the system can identify its clients.
func newDevAccess(c *cli.Context, log zerolog.Logger) *devAccess {
	a, owner := &devAccess{log: log}, accountName(os.Geteuid())
	everyone := "every account on this machine can run commands as " + owner
	if host, _, _ := net.SplitHostPort(c.String("listen")); !cmdline.IsLoopback(host) {
		a.summary = "anyone who can connect can run commands as " + owner
	} else if c.Bool("shared") {
		a.summary = everyone
	} else if err := socket.CheckPeer(); err != nil {
		a.summary = everyone + " (" + err.Error() + ")"
	} else {
		if os.Geteuid() != 0 {
			owner += " and root"
		}
		a.summary, a.isPrivate = "only "+owner+"; --shared opens it to the whole machine", true
	}
	return a
}

// restrict applies the decision to a listener. An API that is open to other machines relies on its tokens.
func (a *devAccess) restrict(l net.Listener) net.Listener {
	if host, _, _ := net.SplitHostPort(l.Addr().String()); !a.isPrivate || !cmdline.IsLoopback(host) {
		return l
	}
	return socket.RestrictToOwnUser(l, func(uid int) {
		switch _, isReported := a.reported.LoadOrStore(uid, true); {
		case isReported:
		case uid == socket.UnknownPeer:
			a.log.Warn().Msg("refused a connection whose account is unknown, as behind address translation; --shared allows it")
		default:
			a.log.Warn().Str("account", accountName(uid)).Msg("refused a connection from another account; --shared allows it")
		}
	})
}

func accountName(uid int) string {
	if u, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		return u.Username
	}
	return "user " + strconv.Itoa(uid)
}
