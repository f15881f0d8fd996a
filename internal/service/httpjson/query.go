package httpjson

import (
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"trine/internal/core"
	"trine/internal/front/interop"
)

// Parameters returns the fields of a struct that have the given tag, including those of embedded structs.
func Parameters(t reflect.Type, tag string) []reflect.StructField {
	return slices.DeleteFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		name := NameOf(f, tag)
		return name == "" || name == "-"
	})
}

// NameOf returns the name that a tag gives a field.
func NameOf(f reflect.StructField, tag string) string {
	name, _, _ := strings.Cut(f.Tag.Get(tag), ",")
	return name
}

// DecodeQuery stores a query string in structs, whose tags are described at Route. It refuses a parameter that is
// unknown, empty, or repeated although its field is not a slice. A field is a string, bool or integer, or a pointer to or
// slice of one. If a parameter is absent, its field keeps its value.
func DecodeQuery(rawQuery string, structs ...any) error {
	query, err := url.ParseQuery(rawQuery)
	if err != nil {
		return &core.Error{Op: "parse query string", Kind: core.Invalid, Err: err}
	}
	var known []string
	var invalid error
	for _, s := range structs {
		v := reflect.ValueOf(s).Elem()
		for _, f := range Parameters(v.Type(), "query") {
			name := NameOf(f, "query")
			known = append(known, name)
			if reason := setParameter(v.FieldByIndex(f.Index), f.Tag, query[name]); reason != "" && invalid == nil {
				invalid = core.Fail(fmt.Sprintf("parameter %q", name), core.Invalid, "%s", reason)
			}
			delete(query, name)
		}
	}
	if len(query) == 0 {
		return invalid
	}
	advice := "this endpoint has none"
	if len(known) > 0 {
		advice = "use " + strings.Join(known, ", ")
	}
	return core.Fail("parse query string", core.Invalid, "unknown parameter %q (%s)", slices.Min(slices.Collect(maps.Keys(query))), advice)
}

// EncodeQuery is the inverse of DecodeQuery. It omits the fields that have their zero value.
func EncodeQuery(s any) url.Values {
	query, v := url.Values{}, reflect.Indirect(reflect.ValueOf(s))
	for _, f := range Parameters(v.Type(), "query") {
		switch field, name := v.FieldByIndex(f.Index), NameOf(f, "query"); {
		case field.Kind() == reflect.Slice:
			for _, item := range field.Seq2() {
				query.Add(name, fmt.Sprint(item))
			}
		case !field.IsZero():
			query.Set(name, fmt.Sprint(reflect.Indirect(field)))
		}
	}
	return query
}

// setParameter stores the values of one parameter, or returns why they are invalid.
func setParameter(field reflect.Value, tag reflect.StructTag, values []string) (reason string) {
	switch {
	case len(values) == 0 && tag.Get("required") == "true":
		return "a value is required"
	case len(values) > 1 && field.Kind() != reflect.Slice:
		return "it must not be repeated"
	}
	for _, text := range values {
		v := field
		switch field.Kind() {
		case reflect.Slice:
			field.Set(reflect.Append(field, reflect.Zero(field.Type().Elem())))
			v = field.Index(field.Len() - 1)
		case reflect.Pointer:
			field.Set(reflect.New(field.Type().Elem()))
			v = field.Elem()
		}
		if text == "" && tag.Get("empty") != "ok" {
			return emptyValue
		}
		if reason = parseValue(v, text); reason == "" {
			reason = checkValue(v, tag)
		}
		if reason != "" {
			return reason
		}
	}
	return ""
}

const emptyValue = "the value must not be empty"

func parseValue(v reflect.Value, text string) (reason string) {
	switch {
	case v.Kind() == reflect.Bool:
		b, err := strconv.ParseBool(text)
		if err != nil && text != "" {
			return fmt.Sprintf("%q is not true or false", text)
		}
		v.SetBool(b || text == "")
	case v.CanInt():
		n, err := strconv.ParseInt(text, 10, v.Type().Bits())
		if err != nil {
			return fmt.Sprintf("%q is not an integer, or is out of range", text)
		}
		v.SetInt(n)
	case v.CanUint():
		n, err := strconv.ParseUint(text, 10, v.Type().Bits())
		if err != nil {
			return fmt.Sprintf("%q is not an integer from 0 to %d", text, uint64(1)<<v.Type().Bits()-1)
		}
		v.SetUint(n)
	default:
		v.SetString(text)
	}
	return ""
}

// checkValue returns why a value violates the tags enum, minimum or maximum, or "".
func checkValue(v reflect.Value, tag reflect.StructTag) (reason string) {
	if enum := tag.Get("enum"); enum != "" && v.Kind() == reflect.String && v.String() != "" {
		registered := tag.Get("protocols") == "true" && interop.Find(interop.Protocol(v.String())) != nil // a build can add one
		if valid := strings.Split(enum, ","); !slices.Contains(valid, v.String()) && !registered {
			return fmt.Sprintf("unknown value %q (use %s)", v.String(), strings.Join(valid, ", "))
		}
	}
	if v.CanInt() || v.CanUint() {
		n := v.Convert(reflect.TypeFor[int64]()).Int()
		if limit, err := strconv.ParseInt(tag.Get("minimum"), 10, 64); err == nil && n < limit {
			return fmt.Sprintf("%v is below the minimum of %d", v, limit)
		}
		if limit, err := strconv.ParseInt(tag.Get("maximum"), 10, 64); err == nil && n > limit {
			return fmt.Sprintf("%v is above the maximum of %d", v, limit)
		}
	}
	return ""
}
