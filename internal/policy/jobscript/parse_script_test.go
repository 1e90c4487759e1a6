package jobscript

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

// All encodings and line endings must yield the same script.
func TestEncodingsAreEquivalent(t *testing.T) {
	const text = "#!/bin/bash\n#MW --name ärger\necho hi\n"
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	wide := func(order unicode.Endianness, mark unicode.BOMPolicy) string {
		out, err := unicode.UTF16(order, mark).NewEncoder().String(windows)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for name, saved := range map[string]string{
		"Linux": text, "Windows": windows, "mark": "\ufeff" + windows, "old Mac": strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16": wide(unicode.LittleEndian, unicode.UseBOM), "UTF-16 of a Mac": wide(unicode.BigEndian, unicode.UseBOM),
		"UTF-16 without mark": wide(unicode.LittleEndian, unicode.IgnoreBOM),
	} {
		s, err := Read("dir/job.sh", []byte(saved))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if string(s.Text) != text || !slices.Equal(s.Interpreter, []string{"/bin/bash"}) || len(s.Lines) != 1 || !slices.Equal(s.Lines[0].Words, []string{"--name", "ärger"}) {
			t.Errorf("%s: %q, %v, %v", name, s.Text, s.Interpreter, s.Lines)
		}
	}
}

func TestReadInterpreter(t *testing.T) {
	tests := []struct{ file, line, want string }{
		{"a", "#!/bin/bash", "/bin/bash"},
		{"a", "#! /usr/bin/env  -S python3 -u ", "/usr/bin/env|-S python3 -u"},
		{"a.sh", "echo", "/bin/sh"},
		{"a.py", "print(1)", "has no #! line: add #!/usr/bin/env python3 as its first line"},
		{"a", "#!", "line 1: #! names no program"},
		{"a", " \n", "is empty"},
		{"a", "\x7fELF\x00", "is not a text file: to run a binary, use mw submit --here -- ./program"},
	}
	for _, tt := range tests {
		s, err := Read(tt.file, []byte(tt.line))
		got := strings.Join(s.Interpreter, "|")
		if err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%s: %q, want %q", tt.line, got, tt.want)
		}
	}
}

func TestDirectivesThatWouldBeLostAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"set -e\n#MW --after 4\n":             "line 2 is a comment",
		"set -e\n#SBATCH --mem 1G\n":          "",
		"#$ -cwd\n#$ -t 1-9\ntrue\n":          "line 2 defines an array",
		"#$ -hold_jid 4\ntrue\n":              "line 1 has a dependency",
		"#$ -cwd\ntrue\n":                     "",
		"#$ -t 1-9\n#SBATCH --mem 1G\ntrue\n": "",
	} {
		s, _ := Read("a", []byte(text))
		if err := s.CheckDirectives(false, false); (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: error %v, want %q", text, err, want)
		}
	}
}

func TestDirectivesEndAtFirstCommand(t *testing.T) {
	s, err := Read("a", []byte("#!/bin/sh\n\n# why\n#MW --x 1\n#MWX\n##MW --y\n #MW --y\n"))
	if err != nil || len(s.Lines) != 1 || s.Lines[0].Number != 4 || len(s.Doubts) > 0 {
		t.Errorf("%+v, %v", s, err)
	}
	s, err = Read("a", []byte("#!/bin/sh\nset -e\n#MW --x 1\n#SBATCH --y\n"))
	if err != nil || len(s.Lines)+len(s.Sbatch) != 0 || len(s.Doubts) != 1 || !strings.HasPrefix(s.Doubts[0], "line 3 is a comment") {
		t.Errorf("%+v, %v", s, err)
	}
	s, err = Read("a", []byte("#!/bin/sh\ncat > job <<X\n#!/bin/sh\n#SBATCH --y\nX\n"))
	if err != nil || len(s.Doubts) > 0 {
		t.Errorf("%+v, %v", s, err)
	}
}

// Scripts copied from web pages can contain no-break spaces, which shells do not treat as white
// space.
func TestWarnsAboutNoBreakSpaces(t *testing.T) {
	s, err := Read("a", []byte("#!/bin/sh\n#MW\u00a0--x\u00a01\n\u00a0echo\n"))
	if err != nil || len(s.Lines) != 1 || !slices.Equal(s.Lines[0].Words, []string{"--x", "1"}) || len(s.Doubts) != 1 || !strings.HasPrefix(s.Doubts[0], "line 3 begins with a no-break space") {
		t.Errorf("%+v, %v", s, err)
	}
}

func TestSplitWords(t *testing.T) {
	tests := []struct{ line, mw, sbatch string }{
		{` --a "b c" d#e`, "--a|b c|d#e", "--a|b c|d"},
		{` '"' "'" # x`, `"|'`, `"|'`},
		{` a\ b ''`, "a b|", "a b|"},
		{` '\'`, `\`, "missing closing '"},
		{` "a`, `missing closing "`, `missing closing "`},
	}
	for _, tt := range tests {
		for _, sbatch := range []bool{false, true} {
			words, err := splitWords(tt.line, sbatch)
			got, want := strings.Join(words, "|"), tt.mw
			if err != nil {
				got = err.Error()
			}
			if sbatch {
				want = tt.sbatch
			}
			if got != want {
				t.Errorf("%s (%v): %q, want %q", tt.line, sbatch, got, want)
			}
		}
	}
}

// FuzzRead checks that any input yields an error or a valid script, and that Command recognizes the
// script's wrapper.
func FuzzRead(f *testing.F) {
	for _, seed := range []string{"#!/bin/sh\n#MW --a 'b'\n", "\xff\xfe#\x00!\x00", "\ufeff#!/bin/env -S x\r\n#SBATCH -t1-2:3 --mem=4GB -d afterok:1 --gres=gpu:a:1,b -o %3a%", "#SBATCH --begin=now+3days --nice -Hn4\nsrun x"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := Read("job.sh", data)
		if err != nil {
			return
		}
		if bytes.IndexByte(s.Text, 0) >= 0 || len(s.Interpreter) == 0 || len(s.Interpreter) > 2 {
			t.Fatalf("%+v", s)
		}
		job, err := s.Slurm(ada)
		if err != nil {
			return
		}
		if words, ok := Command(s.Argv(job, "x")); !ok || !slices.Equal(words, []string{"job.sh", "x"}) {
			t.Fatalf("command %q", words)
		}
	})
}
