package repocheck

import (
	"fmt"
	"go/ast"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A struct that mw stores in ZooKeeper, or sends to other programs in place of a znode, is marked with a directive:
//
//	//mw:record Queue settings: The data of /queues/<name>.
//
// The field reference has one section for each title. The structs that a record contains need no directive.
var recordDirective = regexp.MustCompile(`^//mw:record ([^:]+): (.+)$`)

const znodeFieldsHead = `# Znode fields

<!-- Generated from the comments of the structs marked //mw:record: go test ./internal/testing/repocheck -run ZnodeFields -update -->

This page lists the fields of every JSON record that the [znode reference](../internals/znodes.md) describes. Its [encoding rules](../internals/znodes.md#encoding) apply to all of them.
A field that is absent has the value 0, false or empty, unless its description gives a default.
`

// The field reference describes every field of every stored record, in the words of the field's comment.
func TestZnodeFieldsPageIsCurrent(t *testing.T) {
	name := filepath.Join(root, "docs", "reference", "znode-fields.md")
	page := fieldsPage{t: t, source: newDeclarations(t), titles: make(map[*ast.TypeSpec]string)}
	want := page.format()
	if *update {
		if err := os.WriteFile(name, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(name)
	if err != nil || string(got) != want {
		t.Errorf("%s is out of date: run go test ./internal/testing/repocheck -run ZnodeFields -update", name)
	}
}

// A fieldsPage formats the field reference.
type fieldsPage struct {
	t      *testing.T
	source *declarations
	titles map[*ast.TypeSpec]string // the section of each struct that has one
	nested []nestedRecord           // the structs that the current section contains, and that have yet to be written
}

// A nestedRecord is a struct without a directive. It is named after the first field that contains it.
type nestedRecord struct {
	declaredType
	field string
}

// A fieldRow describes one field.
type fieldRow struct {
	name, kind string
	comment    string
	scope      declaredType
}

func (p *fieldsPage) format() string {
	records, places := make(map[string][]declaredType), make(map[string]string)
	for _, typ := range p.source.typesWithDirective(recordDirective) {
		title, place := typ.directive[1], typ.directive[2]
		records[title] = append(records[title], typ)
		places[title], p.titles[typ.spec] = place, title
	}
	var b strings.Builder
	b.WriteString(znodeFieldsHead)
	for _, title := range slices.Sorted(maps.Keys(records)) {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n%s", title, markdown(places[title]), p.table(title, records[title]...))
		for len(p.nested) > 0 {
			next := p.nested[0]
			p.nested = p.nested[1:]
			fmt.Fprintf(&b, "\n### %s\n\n", p.titles[next.spec])
			subject := regexp.MustCompile(`^(An? )?` + next.spec.Name.Name)
			intro := p.prose(subject.ReplaceAllString(next.doc.Text(), "This object"), next.declaredType, "")
			b.WriteString(intro + "\n\n" + p.table("`"+next.field+"`", next.declaredType))
		}
	}
	return b.String()
}

// table formats the fields of the structs that form one record. If several have a field, the first describes it.
func (p *fieldsPage) table(record string, structs ...declaredType) string {
	var b strings.Builder
	b.WriteString("| Field | Type | Description |\n|---|---|---|\n")
	isListed := make(map[string]bool)
	for _, typ := range structs {
		for _, row := range p.rows(record, typ) {
			if isListed[row.name] {
				continue
			}
			isListed[row.name] = true
			description := strings.ReplaceAll(p.prose(row.comment, row.scope, row.name), "|", `\|`)
			fmt.Fprintf(&b, "| `%s` | %s | %s |\n", row.name, row.kind, description)
		}
	}
	return b.String()
}

func (p *fieldsPage) rows(record string, typ declaredType) (rows []fieldRow) {
	for _, field := range typ.fields() {
		if len(field.Names) == 0 {
			embedded, _ := p.source.findType(typ, field.Type)
			rows = append(rows, p.rows(record, embedded)...)
			continue
		}
		name := jsonName(field)
		if name == "" {
			continue
		}
		comment := fieldComment(field)
		subject, _, _ := strings.Cut(field.Doc.Text(), " ")
		if other := typ.jsonNameOf(subject); comment == "" || other != "" && other != name && !slices.Contains(openingWords, subject) {
			p.t.Errorf("%s: the stored field %s needs a comment of its own", fset.Position(field.Pos()), name)
		}
		rows = append(rows, fieldRow{name: name, kind: p.kind(typ, field.Type, name, record), comment: comment, scope: typ})
	}
	return rows
}

// encodedKinds has the JSON types of the Go types that their declarations do not reveal.
var encodedKinds = map[string]string{
	"string": "string", "bool": "boolean", "float64": "number", "[]byte": "base64",
	"int": "integer", "int32": "integer", "int64": "integer", "uint32": "integer", "uint64": "integer",
	"time.Time": "time", "time.Duration": "nanoseconds", "fs.FileMode": "integer", "json.RawMessage": "any",
	"task.Duration": "seconds", "task.Tail": "bytes", "task.Stdin": "bytes", "blob.Name": "bytes",
	"task.Inline": "[spec](#spec) or string",
}

// kind returns the JSON type of a field's value, with a link if the value is a record.
func (p *fieldsPage) kind(scope declaredType, expr ast.Expr, field, record string) string {
	if kind := encodedKinds[scope.qualify(expr)]; kind != "" {
		return kind
	}
	switch expr := expr.(type) {
	case *ast.StarExpr:
		return p.kind(scope, expr.X, field, record)
	case *ast.ArrayType:
		return "list of " + p.kind(scope, expr.Elt, field, record)
	case *ast.MapType:
		return "map of " + p.kind(scope, expr.Value, field, record)
	}
	typ, found := p.source.findType(scope, expr)
	switch {
	case found && p.source.hasMethod(typ, "MarshalText"):
		return "string"
	case !found || p.source.hasMethod(typ, "MarshalJSON"):
		p.t.Errorf("%s: add %s to encodedKinds", fset.Position(expr.Pos()), scope.qualify(expr))
		return ""
	case typ.fields() == nil:
		return p.kind(typ, typ.spec.Type, field, record)
	case p.titles[typ.spec] == "":
		p.titles[typ.spec] = fmt.Sprintf("`%s` in %s", field, record)
		p.nested = append(p.nested, nestedRecord{typ, field})
	}
	return fmt.Sprintf("[object](#%s)", strings.NewReplacer("`", "", "/", "", " ", "-").Replace(strings.ToLower(p.titles[typ.spec])))
}

var (
	// A goReference is a doc link, which may select a field, or a capitalized word.
	goReference = regexp.MustCompile(`\[([\w.]*[A-Z]\w*)\](?:\.([A-Z]\w*))?|\b[A-Z]\w*`)

	// Some fields have the names of abbreviations, or of words with which a sentence can begin.
	abbreviations = []string{"CA", "GPU", "CPU", "ID", "URL"}
	openingWords  = []string{"After", "At", "By", "If", "On", "Since", "Until", "Without"}
)

// prose converts the comment of a struct, or of one of its fields, to Markdown. It replaces the Go names of fields
// with their JSON names, and links to constants with their values.
func (p *fieldsPage) prose(comment string, scope declaredType, field string) string {
	comment = strings.Join(strings.Fields(comment), " ")
	if comment == "" {
		return ""
	}
	var b strings.Builder
	end := 0
	for _, at := range goReference.FindAllStringSubmatchIndex(comment, -1) {
		before, word := comment[:at[0]], comment[at[0]:at[1]]
		name := scope.jsonNameOf(word)
		isSubject := before == "" && name == field
		isOrdinaryWord := slices.Contains(abbreviations, word) || slices.Contains(openingWords, word) && (before == "" || strings.HasSuffix(before, ". "))
		switch {
		case at[2] >= 0:
			word = p.source.describeLink(scope, strings.NewReplacer("[", "", "]", "").Replace(word))
		case name != "" && (isSubject || !isOrdinaryWord):
			word = "`" + name + "`"
		}
		b.WriteString(comment[end:at[0]] + word)
		end = at[1]
	}
	text := strings.ReplaceAll(strings.TrimSuffix(b.String()+comment[end:], ".")+".", " nil ", " absent ")
	if field != "" { // the row's first cell has the subject
		text = strings.TrimPrefix(strings.TrimPrefix(text, "`"+field+"` "), "is ")
	}
	return markdown(strings.ToUpper(text[:1]) + text[1:])
}

// codeInProse matches quoted text, JSON examples, paths and variables.
var codeInProse = regexp.MustCompile("`[^`]*`|\"[^\"]*\"|\\{[^ ]*\\}|\\[[^ ]*\\]|s3://\\S*\\w|\\B/[\\w/<>.*:…-]*[\\w>*…]|\\$?MW_\\w+|\\b[a-z]+-<\\w+>")

// markdown formats the code in a sentence as code spans.
func markdown(text string) string {
	return codeInProse.ReplaceAllStringFunc(text, func(code string) string {
		if code == `""` {
			return "empty"
		}
		return "`" + strings.Trim(code, "`\"") + "`"
	})
}
