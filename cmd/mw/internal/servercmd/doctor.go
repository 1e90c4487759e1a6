package servercmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/cmd/mw/internal/connect"
	"github.com/mwqueue/mw/cmd/mw/internal/console"
	"github.com/mwqueue/mw/coordinator"
	"github.com/mwqueue/mw/internal/ops/dashboard"
	"github.com/mwqueue/mw/internal/ops/doctor"
	"github.com/mwqueue/mw/internal/security/access"
	"github.com/rs/zerolog"
	"github.com/urfave/cli/v2"
)

func DoctorCommand() *cli.Command {
	return &cli.Command{
		Name:      "doctor",
		Usage:     "diagnose problems with the cluster",
		UsageText: "mw doctor [flags]",
		Description: `Checks the servers, the active master, the workers and this machine. Prints
problems and risks, most urgent first, each with a remedy. Changes nothing.

Each line starts with the name of its check. --verbose also lists the checks
that passed.

Exits with 0 if there are no findings, 1 if there are findings, and 69 if it
cannot connect to any server.

Examples:
   mw doctor
   mw doctor --ignore members,standby     accept a single server and master
   mw doctor -o json | jq -r '.findings[].text'`,
		Flags: append([]cli.Flag{
			&cli.StringSliceFlag{Name: "ignore", Usage: "ignore the findings of the check `NAME`; repeatable or comma-separated"},
			&cli.BoolFlag{Name: "verbose", Aliases: []string{"v"}, Usage: "also list the checks that passed or could not run"},
		}, cmdline.GlobalFlags()...),
		Action: runDoctor,
	}
}

// doctorTimeout bounds the whole diagnosis, even if some processes do not respond.
const doctorTimeout = 15 * time.Second

func runDoctor(c *cli.Context) error {
	if err := cmp.Or(cmdline.NoArguments(c), cmdline.CheckOutput(c)); err != nil {
		return err
	}
	ignored, err := readIgnored(c)
	if err != nil {
		return err
	}
	report, at, err := diagnose(c)
	if err = cmp.Or(context.Cause(c.Context), err); err != nil {
		return err
	}
	report.Findings = slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return slices.Contains(ignored, f.Check) })
	for i, f := range report.Findings {
		// A finding may end with a wrapped error, so clean up its text like an error's.
		report.Findings[i].Text = cmdline.ErrorText(errors.New(f.Text))
	}
	if err := printDoctor(c, report, at); err != nil {
		return err
	}
	switch {
	case !hasReadQueue(report):
		return cmdline.Exit(cmdline.ExitNoServer)
	case len(report.Findings) > 0:
		return cmdline.Exit(1)
	}
	return nil
}

// diagnose runs the checks, and returns the address that it used. It prefers a direct connection, which
// allows more checks. With only a token, the checks run on a master.
func diagnose(c *cli.Context) (report doctor.Report, at string, err error) {
	if cmdline.GlobalContext(c, "url") == nil {
		ctx, cancel := context.WithTimeout(c.Context, doctorTimeout)
		defer cancel()
		cfg, err := doctorConfig(ctx, c)
		if err != nil {
			return report, "", err
		}
		report, at = doctor.Examine(doctor.Look(ctx, cfg)), connect.Servers(c)
		if hasReadQueue(report) || cfg.Access || cfg.AccessErr != nil || os.Getenv("MW_SERVERS") != "" {
			return report, at, nil
		}
	}
	login, err := connect.SelectedLogin(c)
	if err != nil || login.URL == "" {
		return report, at, err
	}
	client, _, err := connect.OpenAPI(c, login)
	if err != nil {
		return report, "", err
	}
	defer client.Close()
	var diagnosis dashboard.Diagnosis
	response, err := client.Diagnose(c.Context)
	if err == nil {
		err = json.Unmarshal(response, &diagnosis)
	}
	return doctor.Report(diagnosis), login.URL, err
}

// hasReadQueue reports whether the queue was readable. The check of the master needs nothing else.
func hasReadQueue(r doctor.Report) bool {
	return !slices.ContainsFunc(r.Unknown, func(c doctor.Check) bool { return c.Name == "master" })
}

// doctorConfig collects the doctor's inputs. It queries the servers only if the access file is
// usable.
func doctorConfig(ctx context.Context, c *cli.Context) (doctor.Config, error) {
	key, isAccess := connect.KeyFile(c)
	cfg := doctor.Config{Keys: slices.Compact(slices.Sorted(slices.Values(append(keyPlaces(), key)))), Access: isAccess}
	cfg.CertFile, cfg.CAFile = cmdline.Global(c, "tls-cert"), cmdline.Global(c, "tls-ca")
	at, err := connect.Config(c, zerolog.Nop())
	if _, _, fileErr := connect.AccessFile(c); fileErr != nil || errors.Is(err, access.ErrExpired) {
		cfg.AccessErr = err
		return cfg, nil
	}
	if err != nil {
		return cfg, err
	}
	if cmdline.Global(c, "session-timeout") == "" {
		at.SessionTimeout = coordinator.LongTimeout // the timeout that masters and workers request
	}
	if at.ConnectTimeout, err = cmdline.GlobalDuration(c, "connect-timeout", statusTimeout); err != nil {
		return cfg, err
	}
	cfg.Coordinator, cfg.Servers, cfg.Encrypted = at, queryServersForDoctor(ctx, at), connect.UsesTLS(c)
	return cfg, nil
}

// readIgnored parses and validates the check names in --ignore.
func readIgnored(c *cli.Context) (ignored []string, err error) {
	var names []string
	for _, check := range doctor.Checks() {
		names = append(names, check.Name)
	}
	for _, list := range c.StringSlice("ignore") {
		for name := range strings.SplitSeq(list, ",") {
			if !slices.Contains(names, name) {
				return nil, cmdline.Usagef(c, "--ignore: unknown check %q; the checks are %s", name, strings.Join(names, ", "))
			}
			ignored = append(ignored, name)
		}
	}
	return ignored, nil
}

// queryServersForDoctor queries the status of every server and converts it to the doctor's form.
func queryServersForDoctor(ctx context.Context, cfg coordinator.Config) []doctor.Server {
	var servers []doctor.Server
	for _, m := range queryAll(ctx, cfg.Dialer(), cfg.Servers).Servers {
		s := doctor.Server{Addr: m.Server, SameAs: m.SameAs, Err: m.err}
		s.At, _ = netip.ParseAddrPort(m.at)
		switch {
		case m.serverStatus != nil:
			s.Mode, s.Latency = m.Mode, time.Duration(m.Latency.Avg*float64(time.Millisecond))
			if m.Behind != nil {
				s.Behind = *m.Behind
			}
		case errors.Is(m.err, errSrvrDisabled): // The server is running, but has the srvr command disabled.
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

func printDoctor(c *cli.Context, r doctor.Report, at string) error {
	out := c.App.Writer
	switch cmdline.Global(c, "output") {
	case "json":
		return cmdline.WriteJSON(out, dashboard.NewDiagnosis(r))
	case "jsonl", "id":
		id := func(f doctor.Finding) string { return f.Check }
		return cmdline.Listing[doctor.Finding]{Rows: r.Findings, ID: id}.Print(c)
	}
	_, err := fmt.Fprintf(out, "%s%s\n", reportText(r, c.Bool("verbose"), console.Width(out)), summaryText(r, at))
	return err
}

// maxPerCheck limits the findings that are printed per check, because a hundred workers may have
// the same problem.
const maxPerCheck = 5

// reportText formats the findings as text, wrapped to width columns. A width of 0 disables
// wrapping.
func reportText(r doctor.Report, verbose bool, width int) string {
	column := 0
	for _, check := range doctor.Checks() {
		column = max(column, len(check.Name)+2)
	}
	var b strings.Builder
	row := func(name, text string) {
		fmt.Fprintln(&b, console.Wrap(name, console.Sanitize(text), column, width))
	}
	perCheck := make(map[string]int) // the number of findings per check
	for i, f := range r.Findings {
		if perCheck[f.Check]++; perCheck[f.Check] <= maxPerCheck {
			row(f.Check, f.Text)
			row("", "→ "+f.Do)
		}
		if last := i+1 == len(r.Findings) || r.Findings[i+1].Check != f.Check; last && perCheck[f.Check] > maxPerCheck {
			row(f.Check, fmt.Sprintf("… %d more like these (-o json)", perCheck[f.Check]-maxPerCheck))
		}
	}
	if verbose {
		for _, check := range r.Good {
			row(check.Name, "good: "+check.Text)
		}
		for _, check := range r.Unknown {
			row(check.Name, "not checked: "+check.Text)
		}
	}
	return b.String()
}

// summaryText returns the summary line with the counts and the servers that were checked.
func summaryText(r doctor.Report, servers string) string {
	count := func(n int, what string) string {
		if n != 1 {
			what += "s"
		}
		return fmt.Sprint(n, " ", what)
	}
	text := "no problems found"
	// If most checks could not run, do not print "no problems found".
	if n := len(r.Findings); n > 0 || len(r.Unknown) > len(r.Good) {
		text = count(n, "finding")
	}
	text += fmt.Sprintf(" at %s: %s passed", servers, count(len(r.Good), "check"))
	if n := len(r.Unknown); n > 0 {
		text += fmt.Sprintf(", %d could not run", n)
	}
	return text
}

// keyPlaces returns the default locations of files that contain private keys.
func keyPlaces() []string {
	places := []string{"/etc/mw/access"}
	if dir := access.ConfigDir(); dir != "" {
		places = append(places, filepath.Join(dir, "access"), filepath.Join(dir, "authority"))
	}
	return places
}
