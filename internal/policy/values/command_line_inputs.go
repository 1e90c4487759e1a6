package values

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// An Input is the source of one column: either literal Values, or a file with one value per line.
type Input struct {
	Values []string // the arguments after :::

	File string    // the file name after ::::, or "-" for stdin
	Text io.Reader // the content of File, which the caller opens
	Null bool      // Text has NUL-terminated values ("find -print0"), which are taken verbatim

	// Step is true if this input is linked to the previous input with ":::+" or "::::+". The values
	// of linked inputs are paired by position instead of forming all combinations.
	Step bool
}

// SplitArgs separates a command from its inputs. For example, "gzip -k ::: a b" yields the command
// "gzip -k" and one input with the values "a" and "b". The caller must open each input's File. If
// there are no inputs, the caller can use Input{File: "-"} to read stdin, as GNU parallel does.
func SplitArgs(args []string) (command []string, inputs []Input, err error) {
	separator := ""
	for i, arg := range args {
		switch arg {
		case ":::", ":::+", "::::", "::::+":
			if files := strings.HasPrefix(arg, "::::"); files && (i == len(args)-1 || strings.HasPrefix(args[i+1], ":::")) {
				return nil, nil, fmt.Errorf("%s must be followed by a file name, or - for stdin", arg)
			}
			if strings.HasSuffix(arg, "+") && len(inputs) == 0 {
				return nil, nil, fmt.Errorf("%s pairs its values with the previous input, but there is none: begin with %s", arg, strings.TrimSuffix(arg, "+"))
			}
			if separator = arg; strings.TrimSuffix(arg, "+") == ":::" {
				inputs = append(inputs, Input{Step: arg == ":::+"})
			}
			continue
		}
		switch separator {
		case "":
			command = append(command, arg)
		case "::::", "::::+":
			inputs = append(inputs, Input{File: arg, Step: separator == "::::+"})
		default:
			last := &inputs[len(inputs)-1]
			last.Values = append(last.Values, arg)
		}
	}
	return command, inputs, nil
}

// Combine returns the Cartesian product of the inputs, except that linked inputs (Step) are paired
// by position. If any input is empty, the table is empty.
func Combine(inputs []Input) (*Table, error) {
	var tables []*Table
	stdin := 0
	for _, in := range inputs {
		if in.File == "-" {
			if stdin++; stdin > 1 {
				return nil, errors.New("- is given twice, but stdin can be read only once")
			}
		}
		t, err := in.table()
		if err != nil {
			return nil, err
		}
		if last := len(tables) - 1; in.Step && last >= 0 {
			if tables[last], err = zipTables(tables[last], t); err != nil {
				return nil, err
			}
			continue
		}
		tables = append(tables, t)
	}
	return Cross(tables...), nil
}

func (in Input) table() (*Table, error) {
	switch {
	case in.Text != nil:
		return readLines(in), nil
	case in.File != "":
		return nil, fmt.Errorf("%s was not opened", in.File)
	}
	for _, value := range in.Values {
		if err := checkText(value); err != nil {
			return nil, fmt.Errorf("%.60q %w", value, err)
		}
	}
	if in.Step {
		return listTable(":::+", in.Values), nil
	}
	return listTable(":::", in.Values), nil
}

// checkText returns an error if value contains a NUL byte or invalid UTF-8. A command line cannot
// contain NUL bytes, and JSON cannot represent invalid UTF-8.
func checkText(value string) error {
	if strings.IndexByte(value, 0) >= 0 {
		return errors.New("has a NUL byte, which an argument cannot contain")
	}
	if !utf8.ValidString(value) {
		return errors.New("is not UTF-8: rename the file, for example with convmv -f latin1 -t utf8")
	}
	return nil
}
