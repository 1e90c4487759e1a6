package cmdline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/internal/syntax/units"
	"github.com/mwqueue/mw/task"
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

// ParseAmounts converts the result of ReadPairs into resource amounts.
func ParseAmounts(c *cli.Context, flag string, pairs map[string]string) (amounts task.Amounts, err error) {
	for name, text := range pairs {
		if amounts == nil {
			amounts = make(task.Amounts)
		}
		if amounts[name], err = ParseAmount(name, text); err != nil {
			return nil, Usagef(c, "--%s: %v", flag, err)
		}
	}
	return amounts, nil
}

// ParseAmount parses the amount of the named resource: a size such as 8G for memory, and an integer
// for any other resource.
func ParseAmount(name, text string) (int64, error) {
	if name != task.Memory {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s is %q, want a whole number", name, text)
		}
		return n, task.CheckAmount(name, n)
	}
	n, ok := units.ParseSize(text)
	if !ok {
		return 0, fmt.Errorf("%s is %q, want a size such as 512M or 8G", name, text)
	}
	if n < 1 || n > task.MaxAmount {
		return 0, fmt.Errorf("%s is %s, must be from 1K to %s", name, text, task.SizeText(task.MaxAmount))
	}
	return n, task.CheckAmount(name, n)
}
