package cmdline

import (
	"strings"

	"github.com/urfave/cli/v2"
)

// ReadPairs parses a repeatable K=V flag into a map.
func ReadPairs(c *cli.Context, flag string) (pairs map[string]string, err error) {
	for _, pair := range c.StringSlice(flag) {
		k, v, ok := strings.Cut(pair, "=")
		if !ok && flag == "need" {
			v, ok = "1", true
		}
		if !ok || k == "" {
			form := "K=V"
			if flag == "need" || flag == "offer" {
				form = "NAME=N"
			}
			return nil, Usagef(c, "--%s %q must have the form %s", flag, pair, form)
		}
		if pairs == nil {
			pairs = make(map[string]string)
		}
		if old, ok := pairs[k]; ok && old != v && flag != "label" {
			return nil, Usagef(c, "--%s sets %s twice: %q and %q", flag, k, old, v)
		}
		pairs[k] = v
	}
	return pairs, nil
}
