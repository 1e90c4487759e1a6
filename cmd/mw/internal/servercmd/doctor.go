package servercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/access"
	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/doctor"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func DoctorCommand() *cli.Command {
	return &cli.Command{
		Name:      "doctor",
		Usage:     "say what is wrong with the queue, or will be",
		UsageText: "mw doctor [flags]",
		Description: `Asks the servers, the active master and the workers, and looks at this machine.
Says what is wrong or at risk, the most urgent first, and what to do about it.
It changes nothing.

Each line begins with the name of the check that found it. --verbose also lists
those that found nothing.

Exits 0 if nothing is wrong, 1 if something is, 69 if no server lets it in.

Examples:
   mw doctor
   mw doctor --ignore members,standby     where one of each is enough
   mw doctor -o json | jq -r '.findings[].text'`,
		Flags: append([]cli.Flag{
			&cli.StringSliceFlag{Name: "ignore", Usage: "leave out what the check `NAME` finds; repeatable, or separated by commas"},
			&cli.BoolFlag{Name: "verbose", Aliases: []string{"v"}, Usage: "also list the checks that found nothing, and those that could not look"},
		}, cmdline.GlobalFlags()...),
		Action: runDoctor,
	}
}

// doctorTime bounds how long the doctor looks, whoever does not answer.
const doctorTime = 15 * time.Second

func runDoctor(c *cli.Context) error {
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
		return err
	}
	ignored, err := readIgnored(c)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(c.Context, doctorTime)
	defer cancel()
	cfg, err := doctorConfig(ctx, c)
	if err != nil {
		return err
	}
	facts := doctor.Look(ctx, cfg)
	if c.Context.Err() != nil {
		return context.Cause(c.Context)
	}
	report := doctor.Examine(facts)
	report.Findings = slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return slices.Contains(ignored, f.Check) })
	for i, f := range report.Findings {
		report.Findings[i].Text = cmdline.ErrorText(errors.New(f.Text)) // some end with an error
	}
	if err := printDoctor(c, report); err != nil {
		return err
	}
	switch {
	case facts.Queue == nil:
		return cmdline.Exit(cmdline.ExitNoServer)
	case len(report.Findings) > 0:
		return cmdline.Exit(1)
	}
	return nil
}

// doctorConfig asks the servers what they are, if there is nothing wrong with the file that lets us in.
func doctorConfig(ctx context.Context, c *cli.Context) (doctor.Config, error) {
	key, isAccess := connect.KeyFile(c)
	cfg := doctor.Config{Keys: slices.Compact(slices.Sorted(slices.Values(append(keyPlaces(), key)))), Access: isAccess}
	at, err := connect.Config(c, zerolog.Nop())
	if _, _, fileErr := connect.AccessFile(c); fileErr != nil || errors.Is(err, access.ErrExpired) {
		cfg.AccessErr = err
		return cfg, nil
	}
	if err != nil {
		return cfg, err
	}
	if cmdline.Global(c, "session-timeout") == "" {
		at.SessionTimeout = coordinator.LongTimeout // as masters and workers ask for
	}
	if at.ConnectTimeout, err = cmdline.GlobalDuration(c, "connect-timeout", statusTime); err != nil {
		return cfg, err
	}
	cfg.Coordinator, cfg.Servers, cfg.Encrypted = at, askForDoctor(ctx, at), connect.UsesTLS(c)
	return cfg, nil
}

// readIgnored returns the checks of --ignore.
func readIgnored(c *cli.Context) (ignored []string, err error) {
	var names []string
	for _, check := range doctor.Checks() {
		names = append(names, check.Name)
	}
	for _, list := range c.StringSlice("ignore") {
		for name := range strings.SplitSeq(list, ",") {
			if !slices.Contains(names, name) {
				return nil, cmdline.Usagef(c, "--ignore: there is no check %q, but %s", name, strings.Join(names, ", "))
			}
			ignored = append(ignored, name)
		}
	}
	return ignored, nil
}

// askForDoctor asks the servers what they are.
func askForDoctor(ctx context.Context, cfg coordinator.Config) []doctor.Server {
	dial := connect.Dialer(cfg.Dial)
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	var servers []doctor.Server
	for _, m := range askAll(ctx, dial, cfg.Servers).Servers {
		s := doctor.Server{Addr: m.Server, SameAs: m.SameAs, Err: m.err}
		s.At, _ = netip.ParseAddrPort(m.at)
		switch {
		case m.serverStatus != nil:
			s.Mode, s.Latency = m.Mode, time.Duration(m.Latency.Avg*float64(time.Millisecond))
			if m.Behind != nil {
				s.Behind = *m.Behind
			}
		case errors.Is(m.err, errMute): // it serves
			s.Err = nil
		case errors.Is(m.err, errNotServing):
			s.Err = doctor.ErrNotReady
		case errors.Is(m.err, access.ErrRefused):
			s.Err = doctor.ErrCertificateRefused
		case errors.Is(m.err, access.ErrNoTLS):
			s.Err = doctor.ErrNoTLS
		}
		servers = append(servers, s)
	}
	return servers
}

// reportJSON is a report as JSON shows it. Fields are only ever added.
type reportJSON struct {
	Findings []doctor.Finding `json:"findings"`
	Good     []doctor.Check   `json:"good"`    // what found nothing
	Unknown  []doctor.Check   `json:"unknown"` // what could not look
}

func printDoctor(c *cli.Context, r doctor.Report) error {
	out := c.App.Writer
	switch cmdline.Global(c, "output") {
	case "json":
		return cmdline.WriteJSON(out, reportJSON{append([]doctor.Finding{}, r.Findings...), append([]doctor.Check{}, r.Good...), append([]doctor.Check{}, r.Unknown...)})
	case "jsonl":
		enc := json.NewEncoder(out)
		for _, f := range r.Findings {
			if err := enc.Encode(f); err != nil {
				return err
			}
		}
		return nil
	case "id":
		for _, f := range r.Findings {
			fmt.Fprintln(out, f.Check)
		}
		return nil
	}
	_, err := fmt.Fprintf(out, "%s%s\n", reportText(r, c.Bool("verbose"), console.Width(out)), summaryText(r, connect.Servers(c)))
	return err
}

// maxAlike is how many findings of one check the text has: a hundred workers may have been started alike.
const maxAlike = 5

// reportText is the findings of a report for people, in lines of that width; 0: of any.
func reportText(r doctor.Report, verbose bool, width int) string {
	column := 0
	for _, check := range doctor.Checks() {
		column = max(column, len(check.Name)+2)
	}
	var b strings.Builder
	row := func(name, text string) {
		line := fmt.Sprintf("%-*s", column-1, name)
		for word := range strings.FieldsSeq(console.Sanitize(text)) {
			if width > 0 && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width && strings.TrimSpace(line) != "" {
				b.WriteString(line + "\n")
				line = strings.Repeat(" ", column-1)
			}
			line += " " + word
		}
		b.WriteString(line + "\n")
	}
	alike := make(map[string]int) // by check
	for i, f := range r.Findings {
		if alike[f.Check]++; alike[f.Check] <= maxAlike {
			row(f.Check, f.Text)
			row("", "→ "+f.Do)
		}
		if last := i+1 == len(r.Findings) || r.Findings[i+1].Check != f.Check; last && alike[f.Check] > maxAlike {
			row(f.Check, fmt.Sprintf("… %d more like these (-o json)", alike[f.Check]-maxAlike))
		}
	}
	if verbose {
		for _, check := range r.Good {
			row(check.Name, "good: "+check.Text)
		}
		for _, check := range r.Unknown {
			row(check.Name, "not known whether "+check.Text)
		}
	}
	return b.String()
}

// summaryText counts, and names who was asked.
func summaryText(r doctor.Report, servers string) string {
	count := func(n int, what string) string {
		if n != 1 {
			what += "s"
		}
		return fmt.Sprint(n, " ", what)
	}
	text := "nothing is wrong"
	if n := len(r.Findings); n > 0 || len(r.Unknown) > len(r.Good) { // that one was ignored
		text = count(n, "finding")
	}
	text += fmt.Sprintf(" at %s: %s found nothing", servers, count(len(r.Good), "check"))
	if n := len(r.Unknown); n > 0 {
		text += fmt.Sprintf(", %d could not look", n)
	}
	return text
}

// keyPlaces are the files of this machine that may have keys, beside that.
func keyPlaces() []string {
	places := []string{"/etc/mw/access"}
	if dir := access.ConfigDir(); dir != "" {
		places = append(places, filepath.Join(dir, "access"), filepath.Join(dir, "authority"))
	}
	return places
}
