package hostcmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/cmd/mw/internal/interrupt"
	"github.com/mwqueue/mw/cmd/mw/internal/servercmd"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/cluster/host"
	"github.com/urfave/cli/v2"
)

// drill runs a copy of a backup until the command receives a signal, and then deletes the copy.
func (m *machine) drill(c *cli.Context, file string, workerFlags []string) error {
	if file == "" {
		return cmdline.Usagef(c, "--drill needs a backup")
	}
	if len(workerFlags) > 0 || slices.ContainsFunc([]string{"systemd", "name", "address", "host", "no-worker"}, c.IsSet) {
		return cmdline.Usagef(c, "--drill runs in the foreground, on loopback and without a worker, so it takes no settings of a host")
	}
	b, source, err := readBackup(c.Context, file)
	if err != nil {
		return err
	}
	plan, err := enroll.NewRestorePlan(source, nil, nil)
	if err != nil {
		return err
	}
	b.EndSessions()
	if b.Tree, err = enroll.DrillTree(b.Tree, b.Zxid); err != nil {
		return err
	}
	if _, err := servercmd.PrepareQueues(b, servercmd.QueueChange{Skip: servercmd.IDsToSkip(c, b, true), Pause: true}); err != nil {
		return err
	}
	console.Notef("a restore of this backup without any surviving data would have these effects:")
	first := plan.Servers[0]
	if self, ok := plan.Cluster.Member(m.Name); ok {
		first = self
	}
	if err := printEffects(c, plan.Effects(first.Name, first.Address)); err != nil {
		return err
	}

	ctx, stop := interrupt.ServiceContext(c.Context)
	defer stop()
	drill := host.Drill{Host: m.Host, Program: m.program}
	err = drill.Run(ctx, b.Restore, func(accessFile string) error {
		console.Notef(`all queues of the copy are paused; inspect it with "mw --access %s ps" or "… store verify"`, accessFile)
		console.Notef(`Ctrl-C deletes the copy; never run "mw store adopt" on it`)
		_, err := fmt.Fprintln(c.App.Writer, "the drill is ready")
		return err
	})
	if errors.Is(err, host.ErrRunning) {
		return errors.New("another drill is running on this host; stop it first")
	}
	return err
}
