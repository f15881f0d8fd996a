package report

import (
	"reflect"
	"strings"
	"sync"
)

// layout has the indexes of the fields in a struct of a response, or -1 for those that it lacks.
type layout struct {
	code, message, name int
	parts               []int // the lists of nested structs
}

var layouts sync.Map // *layout by reflect.Type

func layoutOf(t reflect.Type) *layout {
	if s, known := layouts.Load(t); known {
		return s.(*layout)
	}
	s := &layout{-1, -1, -1, nil}
	for i := range t.NumField() {
		f := t.Field(i)
		switch {
		case f.Name == "ErrorCode" && f.Type.Kind() == reflect.Int16:
			s.code = i
		case f.Name == "ErrorMessage":
			s.message = i
		case f.Name == "Topic" || f.Name == "Group" || f.Name == "ResourceName" || f.Name == "Key" || f.Name == "User":
			s.name = i
		case f.Type.Kind() == reflect.Slice && f.Type.Elem().Kind() == reflect.Struct:
			s.parts = append(s.parts, i)
		}
	}
	layouts.Store(t, s)
	return s
}

// appendMessage adds a sentence to an ErrorMessage field. Kafka's own text stays in front, where clients expect it.
func appendMessage(field reflect.Value, text string) {
	if text = strings.TrimSpace(stringOf(field) + " " + text); field.Kind() == reflect.Pointer {
		field.Set(reflect.ValueOf(&text))
	} else {
		field.SetString(text)
	}
}

// stringOf returns the value of a string or of a pointer to a string.
func stringOf(v reflect.Value) string {
	if v.Kind() == reflect.Pointer && !v.IsNil() {
		v = v.Elem()
	}
	if v.Kind() != reflect.String {
		return ""
	}
	return v.String()
}
