package srun

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// maxLine is the length at which an incomplete line is written.
const maxLine = 64 << 10

// A lineWriter writes one stream of one rank. Unless it is unbuffered, it writes only whole lines, so
// that the lines of concurrent ranks stay intact.
type lineWriter struct {
	to         io.Writer
	label      string
	unbuffered bool

	pending []byte
	midLine bool // the label of the current line has been written
}

func (w *lineWriter) write(data []byte) error {
	w.pending = append(w.pending, data...)
	if w.unbuffered || len(w.pending) >= maxLine {
		return w.flush(len(w.pending))
	}
	return w.flush(bytes.LastIndexByte(w.pending, '\n') + 1)
}

// close writes the rest. As in Slurm, a labeled line always ends with a newline.
func (w *lineWriter) close() error {
	if w.label != "" && (w.midLine || len(w.pending) > 0) {
		w.pending = append(w.pending, '\n')
	}
	return w.flush(len(w.pending))
}

func (w *lineWriter) flush(n int) error {
	if n == 0 {
		return nil
	}
	out := w.pending[:n]
	if w.label != "" {
		out = nil
		for line := range bytes.Lines(w.pending[:n]) {
			if !w.midLine {
				out = append(out, w.label...)
			}
			out, w.midLine = append(out, line...), line[len(line)-1] != '\n'
		}
	}
	_, err := w.to.Write(out)
	w.pending = append(w.pending[:0], w.pending[n:]...)
	return err
}

// outputs routes the streams of all ranks to srun's own streams or to files on srun's node.
type outputs struct {
	byRank [][2]*lineWriter // stdout and stderr
	files  map[string]*os.File
	err    error // the first write error
}

// openOutputs applies --output, --error, --label and --unbuffered. The symbols function returns the
// values for a rank's file name patterns.
func (s *session) openOutputs(ranks int, symbols func(rank int) map[byte]string) (*outputs, error) {
	o := &outputs{byRank: make([][2]*lineWriter, ranks), files: make(map[string]*os.File)}
	flags := os.O_WRONLY | os.O_CREATE | os.O_APPEND
	if !strings.HasPrefix(strings.ToLower(cmp.Or(s.line.Options["open-mode"], s.getenv("SLURM_OPEN_MODE"))), "a") {
		flags |= os.O_TRUNC
	}
	patterns := [2]string{s.line.Options["output"], cmp.Or(s.line.Options["error"], s.line.Options["output"])}
	for rank := range ranks {
		for i, own := range []io.Writer{s.Stdout, s.Stderr} {
			w := &lineWriter{to: own, unbuffered: ranks == 1 || s.isOn("unbuffered", "SLURM_UNBUFFEREDIO") || s.hasTerminal && rank == 0}
			if s.isOn("label", "SLURM_LABELIO") {
				w.label = fmt.Sprintf("%*d: ", len(strconv.Itoa(ranks-1)), rank)
			}
			if path, selected := resolvePattern(patterns[i], rank, symbols); !selected {
				w.to = io.Discard
			} else if path != "" {
				if !filepath.IsAbs(path) {
					path = filepath.Join(s.dir, path)
				}
				if o.files[path] == nil {
					f, err := os.OpenFile(path, flags, 0o666)
					if err != nil {
						return nil, errors.Join(err, o.close())
					}
					o.files[path] = f
				}
				w.to = o.files[path]
			}
			o.byRank[rank][i] = w
		}
	}
	return o, nil
}

// resolvePattern interprets the value of --input, --output or --error for one rank. The path is empty
// for srun's own stream. The selected result is false if the rank is not connected.
func resolvePattern(pattern string, rank int, symbols func(int) map[byte]string) (path string, selected bool) {
	if only, err := strconv.Atoi(pattern); err == nil {
		return "", only == rank
	}
	switch strings.ToLower(pattern) {
	case "", "all", "-":
		return "", true
	case "none":
		return "", false
	}
	return expandPattern(pattern, symbols(rank)), true
}

// expandPattern replaces the symbols in a file name such as "out_%j_%3t". A backslash disables this.
func expandPattern(pattern string, symbols map[byte]string) string {
	if strings.Contains(pattern, `\`) {
		return strings.ReplaceAll(pattern, `\`, "")
	}
	var b strings.Builder
	for {
		before, rest, found := strings.Cut(pattern, "%")
		if b.WriteString(before); !found {
			return b.String()
		}
		pattern = strings.TrimLeft(rest, "0123456789")
		digits := rest[:len(rest)-len(pattern)]
		value, known := "", false
		if pattern != "" {
			value, known = symbols[pattern[0]]
		}
		if !known {
			b.WriteString("%" + digits)
			continue
		}
		if width, _ := strconv.Atoi(digits); strings.IndexByte("AaJjnst", pattern[0]) >= 0 {
			number, _, _ := strings.Cut(value, ".")
			b.WriteString(strings.Repeat("0", max(0, min(width, 10)-len(number))))
		}
		b.WriteString(value)
		pattern = pattern[1:]
	}
}

func (o *outputs) write(rank int, isStderr bool, data []byte) {
	stream := 0
	if isStderr {
		stream = 1
	}
	if rank < len(o.byRank) {
		o.err = cmp.Or(o.err, o.byRank[rank][stream].write(data))
	}
}

// close writes the incomplete lines, and returns the first error of any write.
func (o *outputs) close() error {
	for _, streams := range o.byRank {
		for _, w := range streams {
			if w != nil {
				o.err = cmp.Or(o.err, w.close())
			}
		}
	}
	for _, f := range o.files {
		o.err = cmp.Or(o.err, f.Close())
	}
	return o.err
}
