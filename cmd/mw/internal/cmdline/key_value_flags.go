package cmdline

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/mwqueue/mw/task"
	"github.com/urfave/cli/v2"
)

// ReadPairs reads a flag that is given as K=V, once for each K.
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
			return nil, Usagef(c, "--%s %q is not %s", flag, pair, form)
		}
		if pairs == nil {
			pairs = make(map[string]string)
		}
		if old, ok := pairs[k]; ok && old != v && flag != "label" {
			return nil, Usagef(c, "--%s has %s twice: %q and %q", flag, k, old, v)
		}
		pairs[k] = v
	}
	return pairs, nil
}

// ParseAmounts reads what ReadPairs has found.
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

// ParseAmount reads how much of a name is meant: of memory a size, of anything else a number.
func ParseAmount(name, text string) (int64, error) {
	digits, unit := text, int64(1)
	if name == task.Memory {
		digits = strings.TrimRight(text, "KMGT")
		if len(text) != len(digits)+1 {
			return 0, fmt.Errorf("%s is %q, want a size such as 512M or 8G", name, text)
		}
		unit <<= 10 * (1 + strings.Index("KMGT", text[len(digits):]))
	}
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s is %q, want a whole number", name, text)
	}
	n = min(n, math.MaxInt64/unit) * unit
	if name == task.Memory && (n < 1 || n > task.MaxAmount) {
		return 0, fmt.Errorf("%s is %s, must be from 1K to %s", name, text, task.SizeText(task.MaxAmount))
	}
	return n, task.CheckAmount(name, n)
}
