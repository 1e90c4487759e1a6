package values

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
)

// collectRows returns all rows of t, up to the first error.
func collectRows(t *Table, err error) ([][]string, error) {
	if err != nil {
		return nil, err
	}
	var rows [][]string
	for row, err := range t.Rows() {
		if err != nil {
			return rows, err
		}
		rows = append(rows, append([]string(nil), row...))
	}
	return rows, nil
}

func utf16Text(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

const sample = "lr,seed,file\n0.01,1,in/a b.png\n0.02,2,\"x,\"\"1\"\".png\"\n0.5,3,ü.png\n"

func TestTableFormatsAreEquivalent(t *testing.T) {
	semicolons := "lr;seed;file\n0.01;1;in/a b.png\n0.02;2;\"x,\"\"1\"\".png\"\n0.5;3;ü.png\n"
	objects := `{"lr":0.01,"seed":1,"file":"in/a b.png"}` + "\n" + `{"seed":2,"lr":0.02,"file":"x,\"1\".png"}` + "\n" + `{"lr":0.5,"seed":"3","file":"\u00fc.png"}` + "\n"
	want, err := collectRows(ReadRows("runs.csv", strings.NewReader(sample)))
	if err != nil || len(want) != 3 || want[1][2] != `x,"1".png` {
		t.Fatalf("the sample gave %q, %v", want, err)
	}
	tests := []struct{ name, text string }{
		{name: "byte-order mark", text: "\ufeff" + sample},
		{name: "CRLF", text: strings.ReplaceAll(sample, "\n", "\r\n")},
		{name: "CR", text: strings.ReplaceAll(sample, "\n", "\r")},
		{name: "mixed line ends", text: strings.Replace(sample, "\n", "\r\n", 2)},
		{name: "no line end at the end", text: strings.TrimSuffix(sample, "\n")},
		{name: "empty lines", text: "\n" + strings.ReplaceAll(sample, "\n", "\n  \n\n")},
		{name: "semicolons", text: semicolons},
		{name: "tabs", text: strings.ReplaceAll(semicolons, ";", "\t")},
		{name: "a line for Excel", text: "sep=;\r\n" + semicolons},
		{name: "a line for Excel, saved by it", text: "sep=;;;\r\n" + semicolons},
		{name: "all in quotes", text: "\"lr\",\"seed\",\"file\"\n\"0.01\",\"1\",\"in/a b.png\"\n\"0.02\",\"2\",\"x,\"\"1\"\".png\"\n\"0.5\",\"3\",\"ü.png\""},
		{name: "space after commas", text: "lr, seed, file\n0.01, 1, in/a b.png\n0.02, 2, \"x,\"\"1\"\".png\" \n0.5 , 3 , ü.png "},
		{name: "empty columns and rows behind", text: strings.ReplaceAll(sample, "\n", ",,\n") + ",,,,\n,,,,\n"},
		{name: "UTF-16 of Windows", text: utf16Text("\ufeff"+strings.ReplaceAll(sample, "\n", "\r\n"), binary.LittleEndian)},
		{name: "UTF-16, big-endian", text: utf16Text("\ufeff"+sample, binary.BigEndian)},
		{name: "UTF-16 without a mark", text: utf16Text(sample, binary.LittleEndian)},
		{name: "JSON Lines", text: objects},
		{name: "JSON Lines with CRLF and empty lines", text: "\ufeff" + strings.ReplaceAll(objects, "\n", "\r\n\r\n")},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			table, err := ReadRows("runs.csv", strings.NewReader(tt.text))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff([]string{"lr", "seed", "file"}, table.Columns); diff != "" {
				t.Error(diff)
			}
			got, err := collectRows(table, nil)
			if diff := cmp.Diff(want, got); diff != "" || err != nil {
				t.Error(diff, err)
			}
		})
	}
}

func TestQuotedCellsArePreserved(t *testing.T) {
	tests := []struct {
		name, text string
		want       [][]string
	}{
		{name: "line ends", text: "a,b\r\n\"1\r\n2\n3\",x\r\n", want: [][]string{{"1\n2\n3", "x"}}},
		{name: "space", text: "a,b\n\" 1 \", 2 ", want: [][]string{{" 1 ", "2"}}},
		{name: "an empty value", text: "a\n\"\"\n\nx", want: [][]string{{""}, {"x"}}},
		{name: "inches", text: "a,b\n5\" disk,x", want: [][]string{{`5" disk`, "x"}}},
		{name: "a column without a name", text: ",lr\n0,0.1\n1,0.2", want: [][]string{{"0", "0.1"}, {"1", "0.2"}}},
		{name: "JSON in its own form", text: `{"a":1.50,"b":[1, {"c":"d"}],"c":null,"d":true,"e":"<&>"}`, want: [][]string{{"1.50", `[1,{"c":"d"}]`, "", "true", "<&>"}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := collectRows(ReadRows("t.csv", strings.NewReader(tt.text)))
			if diff := cmp.Diff(tt.want, got); diff != "" || err != nil {
				t.Error(diff, err)
			}
		})
	}
}

func TestCellsThatMayHideRowsAreRefused(t *testing.T) {
	tests := []struct {
		name, text, refused string
		rows                int
	}{
		{name: "ditto marks in TSV", text: "a\tb\n1\tx\n2\t\"\n3\ty\n4\t\"\n5\t\"\n6\t\"\n", refused: "t lines 3 to 5"},
		{name: "ditto marks in CSV", text: "a,b\n1,\"\n2,\"\n", refused: "t lines 2 to 3"},
		{name: "ditto marks in the first column", text: "a,b\n\",1\n\",2\n", refused: "t lines 2 to 3"},
		{name: "the header", text: "a\t\"b\n1\t2\"\n3\t4\n", refused: "t lines 1 to 2"},
		{name: "one column", text: "a\n\"x\ny\"\n", rows: 1},
		{name: "an address", text: "a,b\n1,\"1 Main Street,\nSpringfield\"\n", rows: 1},
		{name: "TSV from Excel", text: "a\tb\r\n1\t\"x\ny\"\r\n2\tz\r\n", rows: 2},
		{name: "prose in CSV", text: "a,b\n1,\"x, y,\nz\"\n", rows: 1},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			rows, err := collectRows(ReadRows("t", strings.NewReader(tt.text)))
			if tt.refused != "" {
				if err == nil || !strings.HasPrefix(err.Error(), tt.refused+" would be read as one row") {
					t.Errorf("error %v, want one about %s", err, tt.refused)
				}
			} else if err != nil || len(rows) != tt.rows {
				t.Errorf("rows %q, error %v; want %d rows", rows, err, tt.rows)
			}
		})
	}
}

func TestTableErrorsNameTheLine(t *testing.T) {
	tests := []struct{ name, text, want string }{
		{name: "empty", text: "\n \n", want: "t.csv is empty: its first line has to name"},
		{name: "no names", text: "0.1,2\n0.2,3\n", want: "line 1 has numbers instead of column names"},
		{name: "two separators", text: "a;b,c\n1;2,3\n", want: "line 1 has both ',' and ';' between the column names: name the separator in a line above, such as sep=;"},
		{name: "a title", text: "Runs of May\n\nlr,seed\n1,2\n", want: "line 3 has separators, but the header in line 1"},
		{name: "a title of a spreadsheet", text: "Runs of May,\n,\nlr,seed\n1,2\n", want: "line 3 has more than the 1 cells that line 1 names"},
		{name: "a cell is missing", text: "a,b,c\n1,2,3\n1,2\n", want: "line 3 has 2 cells, but line 1 names 3 columns"},
		{name: "a comma too many", text: "a,b\n1,2\n0,1,2\n", want: "line 3 has more than the 2 cells"},
		{name: "an open quote", text: "a,b\n1,2\n1,\"2\n3,4\n5,6\n", want: "line 3 has a quote that is never closed"},
		{name: "text after a quote", text: "a,b\n\"1\"2,3\n", want: `line 2 has "2" after a closing quote`},
		{name: "Windows-1252", text: "a,b\n1,2\nM\xfcller,3\n", want: "line 3 is not UTF-8: its byte 0xFC would be 'ü' in Windows-1252. Save"},
		{name: "a workbook", text: "PK\x03\x04xxxx", want: "t.csv is a workbook or a zip archive, not text: save it as CSV"},
		{name: "gzip", text: "\x1f\x8b\x08\x00xxxx", want: "is compressed"},
		{name: "UTF-32", text: "\xff\xfe\x00\x00a\x00\x00\x00", want: "is UTF-32"},
		{name: "binary", text: "a,b\n1,\x00\n", want: "line 2 has a NUL byte"},
		{name: "a long line", text: "a,b\n" + strings.Repeat("x", MaxRow+1), want: "line 2 is longer than 65536 bytes"},
		{name: "many columns", text: strings.Repeat("a,", MaxColumns) + "a\n", want: "line 1 has more than 1000 cells"},
		{name: "a JSON array", text: `[{"a":1},{"a":2}]`, want: "line 1 is not a JSON object such as"},
		{name: "JSON in several lines", text: "{\n\"a\": 1\n}\n", want: "line 1 ends inside an object: each object must be on one line, as jq -c . writes it"},
		{name: "a name is missing", text: "{\"a\":1,\"b\":2}\n{\"a\":1}\n", want: `line 2 lacks the key "b", which line 1 has`},
		{name: "a new name", text: "{\"a\":1}\n\n{\"a\":1,\"b\":2}\n", want: `line 3 has the key "b", which line 1 lacks`},
		{name: "a name twice", text: `{"a":1,"a":2}`, want: `line 1 has "a" twice`},
		{name: "two objects in a line", text: `{"a":1}{"a":2}`, want: "line 1 has more text after its object"},
		{name: "NaN", text: "{\"a\":1}\n{\"a\":NaN}\n", want: "line 2 is not valid JSON"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if _, err := collectRows(ReadRows("t.csv", strings.NewReader(tt.text))); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("error %v, want %q", err, tt.want)
			}
		})
	}
}
