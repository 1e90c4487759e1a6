package hostcmd

import (
	"context"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/internal/cluster/enroll"
	"github.com/mwqueue/mw/internal/sys/hostinfo"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// readReserve parses the --reserve-mem of "mw cluster init".
func (m *machine) readReserve(c *cli.Context) (enroll.Reserve, error) {
	text := c.String("reserve-mem")
	if !c.IsSet("reserve-mem") || text == "auto" {
		return enroll.Reserve{Auto: text == "auto"}, nil
	}
	bytes, err := cmdline.SizeFlag(c, "reserve-mem")
	if err != nil {
		return enroll.Reserve{}, cmdline.Usagef(c, "--reserve-mem is %q, want auto, or a size such as 512M or 2G", text)
	}
	if memory := hostinfo.Memory(); m.inheritsReserve && memory > 0 && bytes >= memory {
		return enroll.Reserve{}, cmdline.Usagef(c, "--reserve-mem is %s, but this host has only %s; choose auto, or a smaller size",
			text, task.SizeText(memory))
	}
	return enroll.Reserve{Bytes: bytes}, nil
}

// applyReserve stores the --reserve-mem of a repeated "mw cluster init" in the running cluster.
func (m *machine) applyReserve(ctx context.Context, c *cli.Context, reserve enroll.Reserve) error {
	if !c.IsSet("reserve-mem") {
		return nil
	}
	cfg, err := m.Coordinator()
	if err != nil {
		return err
	}
	registry := enroll.Open(cfg, m.log)
	defer registry.Close()
	isChanged, err := registry.SetReserve(ctx, reserve)
	if isChanged && err == nil {
		console.Notef(`running workers use the new reserve after their next restart, such as "systemctl restart mw-worker"`)
	}
	return err
}
