package values

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func TestUnknownColumnsAreRefused(t *testing.T) {
	columns := []string{"dose", "Sample No"}
	for _, name := range []string{
		"Sample ID", "Sample ID/.", "sample.", "sample//", "dose.mg", "Dose (mg)", "Dose(mg)", "Weight [kg]", "No.", "Price/unit", "% done", "Growth %",
		"Sample #", "# of reads", "2theta", "Na+ (mM)", "R&D cost", "Name, first", "dc:title", "exit code", "Größe in µm", "T (°C)", "Done?", "Owner's name",
		"Price ($)", "Dose (mg,kg)", "Age >65", "p<0.05",
	} {
		_, argvErr := FitArgv([]string{"tee", "{dose}", "out/{" + name + "}.txt"}, columns)
		_, shellErr := FitShell(`echo {dose} > "out/{`+name+`}.txt"`, columns)
		_, patternErr := FitPattern("out/{"+name+"}.*", columns)
		if !errors.Is(argvErr, ErrNoColumn) || !errors.Is(shellErr, ErrNoColumn) || !errors.Is(patternErr, ErrNoColumn) {
			t.Errorf("{%s}: errors %v, %v and %v, want ErrNoColumn", name, argvErr, shellErr, patternErr)
		}
	}
	if _, err := FitShell(`awk '{print NR}' "{Sample ID}"`, columns); !errors.Is(err, ErrNoColumn) {
		t.Errorf("beside awk: error %v, want ErrNoColumn", err)
	}
}

func TestCodeInBracesIsNoColumn(t *testing.T) {
	for _, command := range [][]string{
		{"awk", "{print $1}"}, {"awk", "END{print NR}"}, {"awk", "{print}"}, {"gawk", "{n++} END{exit n}"}, {"awk", "{s+=x}"}, {"awk", "{seen[x]++}"},
		{"jq", "{name, id}"}, {"jq", "{a: .b}"}, {"jq", "{a:b}"}, {"sed", "/x/{p;d}"}, {"sed", "/x/{s/x/y/}"}, {"awk", "{if (NR>1) print}"}, {"curl", `{"a":1}`}, {"curl", "{a: 1}"},
		{"ls", "x.{csv,tsv}"}, {"ls", "{a..z}"}, {"ls", "{1..3}"}, {"cp", "f{,.bak}"}, {"cp", "f{.bak,}"}, {"grep", "a{2,}"},
		{"python3", "f'{x:.2f} {n:03d} {n:d} {x!r}'"}, {"docker", "{{.Name}} {{json .State}}"}, {"sh", "echo ${f%.txt} ${x:-y} ${a[0]} ${#a}"},
		{"echo", "{ Sample No }"}, {"echo", "{ dose }"},
	} {
		words := append(command, "{dose}")
		if got, err := FitArgv(words, []string{"dose", "Sample No"}); err != nil || !slices.Equal(got, words) {
			t.Errorf("%q becomes %q, %v", words, got, err)
		}
	}
}

func TestWhiteSpaceOfNamesIsFolded(t *testing.T) {
	for _, header := range []string{"Sample ID", "\"Sample\nID\"", "\"Sample \r\nID\"", "Sample\u00a0ID", "Sample  ID\u00a0"} {
		table, err := ReadRows("t", strings.NewReader("dose,"+header+"\n5,A1\n"))
		if err != nil || !slices.Equal(table.Columns, []string{"dose", "Sample ID"}) {
			t.Fatalf("the header %q gives %+v, %v", header, table, err)
		}
	}
	columns := []string{"dose", "Sample\u00a0ID"} // as a key of JSON Lines
	if got, err := FitPattern("{1}/{sample  id/}", columns); err != nil || got != "{1}/{Sample\u00a0ID/}" {
		t.Errorf("the pattern becomes %q, %v", got, err)
	}
}
