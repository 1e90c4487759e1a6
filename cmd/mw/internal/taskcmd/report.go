package taskcmd

import (
	"net"
	"os"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// reportVariable has the path of the socket where the worker hears how far a command is.
const reportVariable = "MW_REPORT"

func ReportCommand() *cli.Command {
	return &cli.Command{
		Name:      "report",
		Usage:     "say from inside a command how far it is",
		UsageText: "mw report PART [TEXT]",
		Description: `For commands that a worker runs. "mw ps", "mw status" and a waiting "mw submit"
show what was said last. PART is how much is done: 0.4, 40% or 3/6.

The worker listens at the socket $MW_REPORT. Without it, as when a script is
tried by hand, the progress is printed on stderr. A report that does not arrive
is said there, too, and is no reason to fail: the exit code is 0.

Examples:
   mw report 0.4 "page 3"
   for i in $(seq 6); do ./page.sh $i; mw report $i/6 "page $i"; done`,
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cmdline.Usagef(c, "report needs how much is done, as 0.4, 40%% or 3/6")
			}
			line := strings.Join(c.Args().Slice(), " ")
			p, err := task.ParseProgress(line)
			if err != nil {
				return cmdline.Usagef(c, "%v", err)
			}
			path := os.Getenv(reportVariable)
			if path == "" {
				console.Notef("%s", p)
				return nil
			}
			if err := sendReport(path, line); err != nil {
				console.Notef("%s was not reported: %s", p, cmdline.ErrorText(err))
			}
			return nil
		},
	}
}

// reportTime is how long a report waits for a worker that is busy.
const reportTime = 2 * time.Second

// sendReport sends a line to a worker.
func sendReport(path, line string) error {
	conn, err := net.Dial("unixgram", path)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(reportTime)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(line))
	return err
}
