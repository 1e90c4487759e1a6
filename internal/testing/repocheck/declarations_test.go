package repocheck

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/constant"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// declarations indexes the module's types, methods and constants. It reads only the source, so that a generator
// finds unexported types and links none of the packages that it describes.
type declarations struct {
	types     map[declaredName]declaredType
	methods   map[declaredName]bool // the name has the form Type.Method
	constants map[declaredName]ast.Expr
}

type declaredName struct{ dir, name string }

// A declaredType is a type declaration with the file in which its names are resolved.
type declaredType struct {
	dir       string
	file      *ast.File
	spec      *ast.TypeSpec
	doc       *ast.CommentGroup
	directive []string // the submatches of typesWithDirective
}

func newDeclarations(t *testing.T) *declarations {
	d := &declarations{types: map[declaredName]declaredType{}, methods: map[declaredName]bool{}, constants: map[declaredName]ast.Expr{}}
	for dir, p := range packages(t) {
		for _, file := range parse(t, p, p.GoFiles, parser.ParseComments) {
			for _, decl := range file.Decls {
				d.add(dir, file, decl)
			}
		}
	}
	return d
}

func (d *declarations) add(dir string, file *ast.File, decl ast.Decl) {
	switch decl := decl.(type) {
	case *ast.FuncDecl:
		if decl.Recv != nil {
			receiver := strings.TrimPrefix(types.ExprString(decl.Recv.List[0].Type), "*")
			d.methods[declaredName{dir, receiver + "." + decl.Name.Name}] = true
		}
	case *ast.GenDecl:
		for _, spec := range decl.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				d.types[declaredName{dir, spec.Name.Name}] = declaredType{dir: dir, file: file, spec: spec, doc: cmp.Or(spec.Doc, decl.Doc)}
			case *ast.ValueSpec:
				if decl.Tok == token.CONST && len(spec.Values) > 0 {
					d.constants[declaredName{dir, spec.Names[0].Name}] = spec.Values[0]
				}
			}
		}
	}
}

// typesWithDirective returns the types whose comment has a matching line. Exported types come first.
func (d *declarations) typesWithDirective(directive *regexp.Regexp) (found []declaredType) {
	byName := func(a, b declaredName) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.dir, b.dir)) }
	for _, name := range slices.SortedFunc(maps.Keys(d.types), byName) {
		typ := d.types[name]
		if typ.doc == nil {
			continue
		}
		for _, line := range typ.doc.List {
			typ.directive = directive.FindStringSubmatch(line.Text)
			if typ.directive != nil {
				found = append(found, typ)
			}
		}
	}
	return found
}

// findType resolves the name of a type of this module, as written in the file of scope.
func (d *declarations) findType(scope declaredType, expr ast.Expr) (declaredType, bool) {
	typ, found := d.types[scope.resolve(types.ExprString(expr))]
	return typ, found
}

func (d *declarations) hasMethod(typ declaredType, method string) bool {
	return d.methods[declaredName{typ.dir, typ.spec.Name.Name + "." + method}]
}

// describeLink returns the Markdown for a doc link: the value of a constant, the JSON name of a field, or else the Go name.
func (d *declarations) describeLink(scope declaredType, link string) string {
	target := scope.resolve(link)
	if value := formatConstant(d.constants[target]); value != "" {
		return value
	}
	typeName, field, _ := strings.Cut(target.name, ".")
	if typ, found := d.types[declaredName{target.dir, typeName}]; found && typ.jsonNameOf(field) != "" {
		return fmt.Sprintf("`%s.%s`", strings.ToLower(typeName), typ.jsonNameOf(field))
	}
	return "`" + link + "`"
}

// formatConstant formats a string, a number, a size or a duration. It returns "" for any other expression.
func formatConstant(expr ast.Expr) string {
	if expr == nil {
		return ""
	}
	source := types.ExprString(expr)
	result, err := types.Eval(fset, nil, token.NoPos, strings.ReplaceAll(source, "time.Hour", strconv.Itoa(int(time.Hour.Seconds()))))
	if err != nil || result.Value == nil {
		return ""
	}
	if result.Value.Kind() == constant.String {
		return "`" + constant.StringVal(result.Value) + "`"
	}
	switch n, _ := constant.Int64Val(constant.ToInt(result.Value)); {
	case strings.Contains(source, "time."):
		return fmt.Sprintf("%d seconds", n)
	case strings.HasSuffix(source, "<< 20"):
		return fmt.Sprintf("%d MiB", n>>20)
	case strings.HasSuffix(source, "<< 10"):
		return fmt.Sprintf("%d KiB", n>>10)
	}
	return result.Value.ExactString()
}

// resolve finds the package of a name such as "Spec" or "task.Spec".
func (typ declaredType) resolve(name string) declaredName {
	qualifier, rest, _ := strings.Cut(name, ".")
	for _, imported := range typ.file.Imports {
		importPath := strings.Trim(imported.Path.Value, `"`)
		if imported.Name.String() == qualifier || imported.Name == nil && path.Base(importPath) == qualifier {
			return declaredName{strings.TrimPrefix(importPath, module+"/"), rest}
		}
	}
	return declaredName{typ.dir, name}
}

// qualify formats a type expression. It adds the package's name to an exported name of the same package.
func (typ declaredType) qualify(expr ast.Expr) string {
	if name, ok := expr.(*ast.Ident); ok && name.IsExported() {
		return typ.file.Name.Name + "." + name.Name
	}
	return types.ExprString(expr)
}

// fields returns the fields of a struct, and nil for any other type.
func (typ declaredType) fields() []*ast.Field {
	if structType, ok := typ.spec.Type.(*ast.StructType); ok {
		return structType.Fields.List
	}
	return nil
}

// jsonNameOf returns the JSON name of the field with this Go name, or "" if there is none.
func (typ declaredType) jsonNameOf(goName string) string {
	for _, field := range typ.fields() {
		if len(field.Names) > 0 && field.Names[0].Name == goName {
			return jsonName(field)
		}
	}
	return ""
}

// jsonName returns the name in a field's JSON tag, or "" if the field is not encoded.
func jsonName(field *ast.Field) string {
	name, _, _ := strings.Cut(fieldTag(field).Get("json"), ",")
	return strings.TrimPrefix(name, "-")
}

// fieldComment returns a field's doc tag, else the comment behind the field, else the comment above it.
func fieldComment(field *ast.Field) string {
	return cmp.Or(fieldTag(field).Get("doc"), field.Comment.Text(), field.Doc.Text())
}

func fieldTag(field *ast.Field) reflect.StructTag {
	if field.Tag == nil {
		return ""
	}
	return reflect.StructTag(strings.Trim(field.Tag.Value, "`"))
}
