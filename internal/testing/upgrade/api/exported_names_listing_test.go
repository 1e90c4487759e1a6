package api

import (
	"cmp"
	"fmt"
	"go/types"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// A listing is an exported API. Its keys are names such as "task", "task.Spec" and "task.Spec.Name".
// Package paths are relative to the module, and the root package is "mw".
type listing map[string]entry

// An entry describes one exported name. It leaves out whatever programs cannot depend on, such
// as the names of parameters and of unexported types.
type entry struct {
	decl string

	// alsoSatisfies lists other declarations that this entry is compatible with: replacing any of
	// them by this entry breaks no program.
	alsoSatisfies []string

	// viaAlias marks a member of an aliased type. Such a member is recorded under the alias's target.
	viaAlias bool
}

const aliasPrefix = "type = "

// String returns the listing in the format of api.txt.
func (l listing) String() string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if !l[name].viaAlias {
			fmt.Fprintln(&b, name, l[name].decl)
		}
	}
	return b.String()
}

// A lister builds a listing.
type lister struct {
	api listing

	// hidden holds the listing's name for each hidden type, which is an unexported or internal type
	// that programs can reach but cannot name. A hidden type takes the name of its exported alias.
	// If it has no alias, it is named after the first declaration that refers to it, so that
	// renaming the type does not change the listing.
	hidden map[*types.TypeName]string

	current string // the name whose declaration is being formatted

	releases []listing  // oldest first
	deferred [][]func() // by the index of the first release that has the name; new names come last
}

// declare calls list, which lists one name. Names are listed in the order of their first release, so that
// a later name cannot rename a hidden type.
func (l *lister) declare(name string, list func()) {
	run := func() {
		l.current = name
		list()
	}
	first := 0
	for first < len(l.releases) && l.releases[first][name].decl == "" {
		first++
	}
	if first < releasesListedTogether {
		run()
	} else {
		l.deferred[first] = append(l.deferred[first], run)
	}
}

// releasesListedTogether is the number of releases whose api.txt was written in one pass, without deferred names.
const releasesListedTogether = 3

// runDeferred lists the deferred names, which can defer further names.
func (l *lister) runDeferred() {
	for {
		i := slices.IndexFunc(l.deferred, func(queue []func()) bool { return len(queue) > 0 })
		if i < 0 {
			return
		}
		run := l.deferred[i][0]
		l.deferred[i] = l.deferred[i][1:]
		run()
	}
}

func listPackages(pkgs []*types.Package, releases []listing) listing {
	l := &lister{
		api:      make(listing),
		hidden:   make(map[*types.TypeName]string),
		releases: releases,
		deferred: make([][]func(), len(releases)+1),
	}
	slices.SortFunc(pkgs, func(a, b *types.Package) int { return cmp.Compare(a.Path(), b.Path()) })
	var exported []types.Object
	for _, pkg := range pkgs {
		l.api[shortPath(pkg)] = entry{decl: "package " + pkg.Name()}
		for _, name := range pkg.Scope().Names() {
			o := pkg.Scope().Lookup(name)
			if !o.Exported() {
				continue
			}
			exported = append(exported, o)
			if _, isType := o.(*types.TypeName); isType {
				if named, ok := types.Unalias(o.Type()).(*types.Named); ok && isHidden(named.Obj()) && l.hidden[named.Obj()] == "" {
					l.hidden[named.Obj()] = fullName(o)
				}
			}
		}
	}
	for _, o := range exported {
		l.declare(fullName(o), func() { l.addObject(o) })
	}
	l.runDeferred()
	return l.api
}

func shortPath(pkg *types.Package) string {
	if pkg.Path() == module {
		return "mw"
	}
	return strings.TrimPrefix(pkg.Path(), module+"/")
}

func fullName(o types.Object) string {
	if o.Pkg() == nil {
		return o.Name()
	}
	return shortPath(o.Pkg()) + "." + o.Name()
}

func isOurs(o types.Object) bool {
	return o.Pkg() != nil && strings.HasPrefix(o.Pkg().Path()+"/", module+"/")
}

func isHidden(o *types.TypeName) bool {
	return isOurs(o) && (!o.Exported() || isInternal(o.Pkg().Path()))
}

func (l *lister) addObject(o types.Object) {
	name := fullName(o)
	switch o := o.(type) {
	case *types.Const:
		l.api[name] = entry{decl: "const " + l.format(o.Type()) + " = " + o.Val().ExactString()}
	case *types.Var:
		l.api[name] = entry{decl: "var " + l.format(o.Type())}
	case *types.Func:
		l.api[name] = entry{decl: l.format(o.Type())}
	case *types.TypeName:
		named, isNamed := types.Unalias(o.Type()).(*types.Named)
		if !o.IsAlias() || isNamed && l.hidden[named.Obj()] == name {
			l.addType(name, named, false)
			return
		}
		alias := entry{decl: aliasPrefix + l.format(o.Type())}
		if isNamed {
			l.addType(name, named, true)
			alias.alsoSatisfies = append(l.api[name].alsoSatisfies, l.api[name].decl)
		}
		l.api[name] = alias
	}
}

// addType lists a defined type with its exported fields and methods, including promoted ones.
func (l *lister) addType(name string, named *types.Named, viaAlias bool) {
	defer func(outer string) { l.current = outer }(l.current)
	l.current = name
	decl := "type" + l.formatTypeParams(named.TypeParams()) + " "
	switch under := named.Underlying().(type) {
	case *types.Struct:
		l.api[name] = entry{decl: decl + "struct"}
		if types.Comparable(named) { // Programs can use ==, or use the type as a map key.
			l.api[name] = entry{decl: decl + "comparable struct", alsoSatisfies: []string{decl + "struct"}}
		}
		l.addFields(name, named, under, viaAlias, make(map[*types.Struct]bool))
	case *types.Interface:
		l.api[name] = l.interfaceEntry(decl, under)
	default:
		l.api[name] = entry{decl: decl + l.format(under)}
	}
	// List the pointer's method set first. Methods with a value receiver are in both sets, so the
	// second iteration overwrites their entries.
	for _, receiver := range []types.Type{types.NewPointer(named), named} {
		for m := range types.NewMethodSet(receiver).Methods() {
			if !m.Obj().Exported() {
				continue
			}
			l.declare(name+"."+m.Obj().Name(), func() {
				signature := l.formatSignature(m.Type().(*types.Signature))
				e := entry{decl: "pointer method" + signature, viaAlias: viaAlias}
				if receiver == named {
					e.decl, e.alsoSatisfies = "method"+signature, []string{e.decl}
				}
				l.api[l.current] = e
			})
		}
	}
}

// interfaceEntry describes an interface. If other packages can implement the interface, the entry
// names all its methods, because a new method would break those implementations.
func (l *lister) interfaceEntry(prefix string, iface *types.Interface) entry {
	if !iface.IsMethodSet() {
		return entry{decl: prefix + l.format(iface)}
	}
	sealed := prefix + "sealed interface"
	var methods []string
	for m := range iface.Methods() {
		if !m.Exported() {
			return entry{decl: sealed}
		}
		methods = append(methods, m.Name())
	}
	return entry{decl: prefix + "interface{" + strings.Join(methods, ", ") + "}", alsoSatisfies: []string{sealed}}
}

// addFields lists the exported fields of the struct s that are accessible through the outer type,
// and descends into embedded structs. Promoted fields are marked, because a struct literal can set
// only direct fields.
func (l *lister) addFields(name string, outer *types.Named, s *types.Struct, viaAlias bool, seen map[*types.Struct]bool) {
	if seen[s] {
		return
	}
	seen[s] = true
	for i := range s.NumFields() {
		f := s.Field(i)
		if visible, index, _ := types.LookupFieldOrMethod(outer, true, f.Pkg(), f.Name()); f.Exported() && visible == f {
			l.declare(name+"."+f.Name(), func() {
				decl := "field " + l.format(f.Type())
				if key, _, _ := strings.Cut(reflect.StructTag(s.Tag(i)).Get("json"), ","); key != "" {
					decl += " json:" + key
				}
				e := entry{decl: "promoted " + decl, viaAlias: viaAlias}
				if len(index) == 1 {
					e.decl, e.alsoSatisfies = decl, []string{e.decl}
				}
				l.api[name+"."+f.Name()] = e
			})
		}
		embedded := types.Unalias(f.Type())
		if p, ok := embedded.(*types.Pointer); ok {
			embedded = p.Elem()
		}
		if inner, ok := embedded.Underlying().(*types.Struct); ok && f.Embedded() {
			l.addFields(name, outer, inner, viaAlias, seen)
		}
	}
}

// format returns a type in Go syntax, with aliases resolved and without parameter names.
func (l *lister) format(t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return strings.Replace(types.Typ[t.Kind()].Name(), "uint8", "byte", 1)
	case *types.Pointer:
		return "*" + l.format(t.Elem())
	case *types.Slice:
		return "[]" + l.format(t.Elem())
	case *types.Array:
		return fmt.Sprintf("[%d]%s", t.Len(), l.format(t.Elem()))
	case *types.Map:
		return "map[" + l.format(t.Key()) + "]" + l.format(t.Elem())
	case *types.Chan:
		return [...]string{types.SendRecv: "chan ", types.SendOnly: "chan<- ", types.RecvOnly: "<-chan "}[t.Dir()] + l.format(t.Elem())
	case *types.Signature:
		return "func" + l.formatTypeParams(t.TypeParams()) + l.formatSignature(t)
	case *types.TypeParam:
		return fmt.Sprint("$", t.Index())
	case *types.Named:
		return l.typeName(t) + join("[", slices.Collect(t.TypeArgs().Types()), l.format, "]")
	case *types.Struct:
		return "struct{" + join("", slices.Collect(t.Fields()), func(f *types.Var) string { return f.Name() + " " + l.format(f.Type()) }, "") + "}"
	case *types.Interface:
		if t.IsMethodSet() {
			return "interface{" + join("", slices.Collect(t.Methods()), func(m *types.Func) string { return m.Name() + l.formatSignature(m.Signature()) }, "") + "}"
		}
	}
	return types.TypeString(t, shortPath) // a type constraint
}

// typeName returns the name of a defined type. A hidden type (see lister.hidden) is added to the
// listing on the first call for that type.
func (l *lister) typeName(t *types.Named) string {
	o := t.Obj()
	if !isHidden(o) {
		return fullName(o)
	}
	if l.hidden[o] == "" {
		name := l.current + ".hidden"
		for slices.Contains(slices.Collect(maps.Values(l.hidden)), name) {
			name += "_"
		}
		l.hidden[o] = name
		l.addType(name, t.Origin(), false)
	}
	return l.hidden[o]
}

func (l *lister) formatSignature(sig *types.Signature) string {
	varType := func(v *types.Var) string { return l.format(v.Type()) }
	params := join("", slices.Collect(sig.Params().Variables()), varType, "")
	if sig.Variadic() {
		params += "..."
	}
	return "(" + params + ")" + join(" (", slices.Collect(sig.Results().Variables()), varType, ")")
}

func (l *lister) formatTypeParams(list *types.TypeParamList) string {
	return join("[", slices.Collect(list.TypeParams()), func(p *types.TypeParam) string { return l.format(p.Constraint()) }, "]")
}

// join formats items as a comma-separated list between two delimiters. It returns "" for no items.
func join[T any](left string, items []T, format func(T) string, right string) string {
	if len(items) == 0 {
		return ""
	}
	var texts []string
	for _, item := range items {
		texts = append(texts, format(item))
	}
	return left + strings.Join(texts, ", ") + right
}
