package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/records"
	"github.com/mwqueue/mw/zkserver/apache"
	"github.com/urfave/cli/v2"
)

func serverWrapCounterCommand() *cli.Command {
	return &cli.Command{
		Name:      "wrap-counter",
		Usage:     "move the task counter past Apache ZooKeeper's limit",
		UsageText: "mw server wrap-counter [--log-dir DIR] DATADIR NEWDIR",
		Description: `Apache ZooKeeper cannot count past task 2147483647. This command copies DATADIR,
the dataDir of a stopped Apache ZooKeeper, to NEWDIR. In the copy, the next task
is 2147483648, and 4 billion more numbers are available. mw's own server does
not need this step. "mw doctor" reports when the step is due.

Tasks, idempotency keys and the history are kept. Sessions and ephemeral znodes
are omitted. DATADIR is not modified.

For an ensemble, stop the followers first and the leader last. Convert the
leader's data, and give every member a copy of NEWDIR as its dataDir. If zoo.cfg
sets dataLogDir, empty that directory, and move the copy's version-2/log.* file
into a version-2 directory there.

Example:
   mw server wrap-counter /var/lib/zookeeper /var/lib/zookeeper.new`,
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "log-dir", Usage: "read the log from `DIR`, the server's dataLogDir", DefaultText: "DATADIR"},
		}, cmdline.LogFlags()...),
		Action: wrapCounter,
	}
}

func wrapCounter(c *cli.Context) error {
	if c.NArg() != 2 {
		return cmdline.Usagef(c, "wrap-counter takes DATADIR and NEWDIR, got %d arguments", c.NArg())
	}
	from, to := c.Args().Get(0), c.Args().Get(1)
	if id := processWithLogOpen(cmp.Or(c.String("log-dir"), from)); id != "" {
		return fmt.Errorf("process %s has the log of %s open: stop ZooKeeper first", id, from)
	}
	state, err := apache.Read(from, c.String("log-dir"))
	if errors.Is(err, apache.ErrNoLog) {
		err = cmdline.WithHint(err, "pass the server's dataLogDir with --log-dir DIR")
	}
	if err != nil {
		return err
	}
	for _, w := range state.Warnings {
		fmt.Fprintln(c.App.ErrWriter, "mw: warning:", w)
	}
	state.DropEphemerals()
	t, err := state.Tree()
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	e := newQueueEditor(t, state.Zxid)
	var report strings.Builder
	for _, cluster := range e.Clusters() {
		if e.Wrap(cluster) {
			report.WriteString(describeCounter(cluster))
		}
	}
	if report.Len() == 0 {
		return fmt.Errorf("%s has no task counter between %d and 2147483647, so there is nothing to do", from, records.EarliestCounter)
	}
	if t, err = e.Tree(); err != nil {
		return err
	}
	name, err := apache.Write(to, apache.FromTree(t, state.Zxid))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(c.App.Writer, "%s: %d znodes, zxid %#x\n%s", name, t.Len(), state.Zxid, &report)
	return err
}
