package option

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// parseResource parses an option that has the name of a resource.
func parseResource(p *parser, value any) error {
	name, text := p.option.Name, fmt.Sprint(value)
	if name == task.Memory {
		return p.addNeed(name, text)
	}
	n, err := ParseNumber(cmp.Or(text, "0"))
	_, isShare := notation.ParseGPUShare(text)
	switch {
	case err == nil && n == 0 && name == task.GPUs: // The value 0 overrides a default.
		return nil
	case err == nil:
		text = strconv.FormatInt(n, 10)
	case name == task.GPUs && !isShare:
		return p.errorf("--gpus: got %.40q, want a whole number, or a share of one GPU from 0.001 to 0.999", text)
	}
	return p.addNeed(name, text)
}

func parseNeeds(p *parser, value any) error {
	needs := value.(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(needs)) {
		if err := p.addNeed(name, needs[name]); err != nil {
			return err
		}
	}
	return nil
}

func (p *parser) addNeed(name, text string) error {
	if share, ok := notation.ParseGPUShare(text); ok && name == task.GPUs {
		name, text = task.MilliGPUs, strconv.FormatInt(share, 10)
	}
	if _, twice := p.spec.Needs[name]; twice {
		own := name
		if name == task.MilliGPUs {
			own = task.GPUs
		}
		return p.errorf("give --%s or --need %s=N, not both", own, name)
	}
	if p.spec.Needs == nil {
		p.spec.Needs = make(task.Amounts)
	}
	n, err := ParseAmount(name, text)
	p.spec.Needs[name] = n
	return p.named(err)
}

func parseMaxMemory(p *parser, value any) (err error) {
	text := value.(string)
	if n, ok := notation.ParseSize(text); text == "" || ok && n == 0 {
		return nil
	}
	p.spec.MaxMemory, err = ParseAmount(task.Memory, text)
	return p.named(err)
}

// ParseNumber parses an integer. It accepts Go's prefixes, such as 0x, but leading zeros do not mean octal.
func ParseNumber(text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n, nil
	}
	return strconv.ParseInt(text, 0, 64)
}

// ParseAmount parses the amount of the named resource: a size such as 8G for memory, and an integer
// for any other resource.
func ParseAmount(name, text string) (int64, error) {
	if name != task.Memory {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%.40s is %.40q, want a whole number", name, text)
		}
		return n, task.CheckAmount(name, n)
	}
	n, ok := notation.ParseSize(text)
	if !ok {
		return 0, fmt.Errorf("%.40s is %.40q, want a size such as 512M or 8G", name, text)
	}
	if n < 1 || n > task.MaxAmount {
		return 0, fmt.Errorf("%s is %s, must be from 1K to %s", name, text, task.SizeText(task.MaxAmount))
	}
	return n, task.CheckAmount(name, n)
}
