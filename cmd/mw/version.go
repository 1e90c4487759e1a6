package main

import (
	"encoding/json"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/mwqueue/mw/cmd/mw/internal/cmdline"
	"github.com/mwqueue/mw/internal/sys/lazyregexp"
	"github.com/urfave/cli/v2"
)

// release is the semantic version of this source tree. The Makefile reads it. Between releases, it is
// the next version with the suffix "-dev". It must match CHANGELOG.md.
const release = "1.7.0-dev"

// version is set by the linker; see the Makefile.
var version string

// programVersion returns the version, such as 1.0.0. If the build is not from the release's commit,
// the version includes the commit, as in 1.0.0+ga30d644f0c1b or 1.0.0+ga30d644f0c1b.dirty.
func programVersion() string {
	if version != "" {
		return version
	}
	built := ""
	if info, ok := debug.ReadBuildInfo(); ok {
		built = info.Main.Version
	}
	return versionOf(built)
}

var pseudoVersion = lazyregexp.New(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// versionOf converts a Go module version, as embedded in the binary, to mw's version format. The
// input is a tag such as v1.0.0, or a pseudo-version such as
// v1.0.1-0.20261224104457-a30d644f0c1b+dirty.
func versionOf(module string) string {
	if commit := pseudoVersion().FindStringSubmatch(module); commit != nil {
		if commit[2] != "" {
			return release + "+g" + commit[1] + ".dirty"
		}
		return release + "+g" + commit[1]
	}
	if module != "v"+release {
		return release + "+devel"
	}
	return release
}

func versionCommand() *cli.Command {
	return &cli.Command{
		Name:        "version",
		Usage:       "print the version",
		UsageText:   "mw version [-o json]",
		Description: "Prints mw's version, the Go version and the platform.",
		Flags:       []cli.Flag{cmdline.OutputFlag()},
		Action: cmdline.WithoutArguments(func(c *cli.Context) error {
			if err := cmdline.CheckOutput(c); err != nil {
				return err
			}
			return printVersion(c)
		}),
	}
}

// versionFlag makes "mw --version" an alias of "mw version".
var versionFlag = &cli.BoolFlag{Name: "version", Usage: "print the version"}

func printVersion(c *cli.Context) error {
	if cmdline.IsJSONOutput(c) {
		return json.NewEncoder(c.App.Writer).Encode(map[string]string{
			"version": programVersion(), "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
		})
	}
	_, err := fmt.Fprintf(c.App.Writer, "mw %s %s %s/%s\n", programVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
