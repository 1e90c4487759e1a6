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

// reportVariable names the environment variable that holds the path of the worker's progress
// socket.
const reportVariable = "MW_REPORT"

// ReportCommand returns the "mw report" command.
func ReportCommand() *cli.Command {
	return &cli.Command{
		Name:      "report",
		Usage:     "report progress from inside a running task",
		UsageText: "mw report PART [TEXT]",
		Description: `Call mw report from a command that runs on a worker. "mw ps", "mw status" and a
waiting "mw submit" show the latest report. PART is the completed fraction, such
as 0.4, 40% or 3/6.

The report is sent to the worker's socket, $MW_REPORT. If that variable is not
set, for example when you test a script by hand, the progress is printed on
stderr. If the report cannot be delivered, mw report prints a warning but still
exits 0.

Examples:
   mw report 0.4 "page 3"
   for i in $(seq 6); do ./page.sh $i; mw report $i/6 "page $i"; done`,
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cmdline.Usagef(c, "report needs the completed fraction, such as 0.4, 40%% or 3/6")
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

// reportTimeout limits how long a progress report waits for a busy worker.
const reportTimeout = 2 * time.Second

// sendReport sends a progress line to the worker's socket at path.
func sendReport(path, line string) error {
	conn, err := net.Dial("unixgram", path)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetWriteDeadline(time.Now().Add(reportTimeout)); err != nil {
		return err
	}
	_, err = conn.Write([]byte(line))
	return err
}
