package api

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/mwqueue/mw/internal/syntax/notation"
	"github.com/mwqueue/mw/task"
)

// A Parameter is a field of a request type that travels in the path, the query or a header.
type Parameter struct {
	In, Name string // In is "path", "query" or "header".
	Field    reflect.StructField
}

var parameterCache sync.Map // maps a request type to its []Parameter

// Parameters returns the parameters of a request type, including those of embedded structs.
func Parameters(request reflect.Type) []Parameter {
	if cached, ok := parameterCache.Load(request); ok {
		return cached.([]Parameter)
	}
	var all []Parameter
	for _, f := range reflect.VisibleFields(request) {
		for _, in := range []string{"path", "query", "header"} {
			if name := f.Tag.Get(in); name != "" {
				all = append(all, Parameter{in, name, f})
			}
		}
	}
	parameterCache.Store(request, all)
	return all
}

// BodyOf returns a pointer to the Body field of *request, or nil if there is no such field.
func BodyOf(request any) any {
	if f := reflect.ValueOf(request).Elem().FieldByName("Body"); f.IsValid() {
		return f.Addr().Interface()
	}
	return nil
}

// ReadParameters sets the parameters of *request from r.
func ReadParameters(r *http.Request, request any) error {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return fmt.Errorf("invalid query string: %w", err)
	}
	v := reflect.ValueOf(request).Elem()
	for _, p := range Parameters(v.Type()) {
		var texts []string
		switch p.In {
		case "path":
			texts = []string{r.PathValue(p.Name)}
		case "query":
			texts = query[p.Name]
			delete(query, p.Name)
		default:
			texts = r.Header.Values(p.Name)
		}
		if err := setParameter(v.FieldByIndex(p.Field.Index), texts, p.Field.Tag.Get("split") != "no"); err != nil {
			return fmt.Errorf("%s parameter %s: %w", p.In, p.Name, err)
		}
	}
	if len(query) > 0 {
		return fmt.Errorf("unknown query parameter %.40q", slices.Min(slices.Collect(maps.Keys(query))))
	}
	return nil
}

// setParameter parses a parameter's values into a field. A list may be repeated, comma-separated or
// both. If the split parameter is false, commas are part of the values.
func setParameter(field reflect.Value, texts []string, split bool) error {
	switch {
	case len(texts) == 0:
		return nil
	case field.Kind() == reflect.Slice:
		items := texts
		if split {
			items = strings.Split(strings.Join(texts, ","), ",")
		}
		field.Set(reflect.MakeSlice(field.Type(), len(items), len(items)))
		for i, item := range items {
			if err := parseValue(field.Index(i), item); err != nil {
				return err
			}
		}
		return nil
	case len(texts) > 1:
		return errors.New("it is given more than once")
	case field.Kind() == reflect.Pointer:
		field.Set(reflect.New(field.Type().Elem()))
		field = field.Elem()
	}
	return parseValue(field, texts[0])
}

func parseValue(v reflect.Value, text string) (err error) {
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return fmt.Errorf("%.40q is not valid text", text)
	}
	switch to := v.Addr().Interface().(type) {
	case *task.ID:
		*to, err = task.ParseID(text)
	case *time.Duration:
		if *to, err = notation.ParseDuration(text); err != nil || *to < 0 {
			err = fmt.Errorf("%.40q is not a duration such as 30s", text)
		}
	case *bool:
		if *to, err = strconv.ParseBool(text); err != nil {
			err = fmt.Errorf("%.40q is neither true nor false", text)
		}
	case *int:
		if *to, err = strconv.Atoi(text); err != nil || *to < 0 {
			err = fmt.Errorf("%.40q is not a whole number of at least 0", text)
		}
	default:
		v.SetString(text)
	}
	return err
}

// WriteParameters returns the target and the headers of an HTTP request with the parameters of
// *request. It omits zero values.
func WriteParameters(pattern string, request any) (target string, header http.Header) {
	v := reflect.ValueOf(request).Elem()
	target, header = pattern, make(http.Header)
	query := make(url.Values)
	for _, p := range Parameters(v.Type()) {
		field := v.FieldByIndex(p.Field.Index)
		switch {
		case p.In == "path":
			value := escapeSegment(field.String())
			target = strings.NewReplacer("{"+p.Name+"}", value, "{"+p.Name+"...}", value).Replace(target)
		case field.IsZero():
		case p.In == "header":
			header.Set(p.Name, fmt.Sprint(field))
		case field.Kind() == reflect.Slice:
			for i := range field.Len() {
				query.Add(p.Name, fmt.Sprint(field.Index(i)))
			}
		default:
			query.Set(p.Name, fmt.Sprint(reflect.Indirect(field)))
		}
	}
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	return target, header
}

// escapeSegment escapes one path segment. It also escapes "." and "..", which would select another
// route.
func escapeSegment(text string) string {
	if strings.Trim(text, ".") == "" {
		return strings.Repeat("%2E", len(text))
	}
	return url.PathEscape(text)
}
