package acl

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var bareWord = regexp.MustCompile(`[A-Za-z][\w-]*`)

// decode returns a message of the same type as kind. text has its fields as JSON, without quotes and outer braces.
func decode[M any](t *testing.T, kind M, text string) M {
	t.Helper()
	quoted := strings.ReplaceAll(bareWord.ReplaceAllString(text, `"$0"`), `"true"`, "true")
	m := reflect.New(reflect.TypeOf(kind).Elem()).Interface().(M)
	d := json.NewDecoder(strings.NewReader("{" + quoted + "}"))
	d.DisallowUnknownFields()
	if err := d.Decode(m); err != nil {
		t.Fatalf("invalid %T %s: %v", kind, text, err)
	}
	return m
}

func newRequest(t *testing.T, key kmsg.Key, version int16, text string) kmsg.Request {
	t.Helper()
	q := decode(t, key.Request(), text)
	q.SetVersion(version)
	return q
}

// outline lists the fields of a message that are not empty: first names and partitions, then other values, and then
// lists. An example is `[orders [1 error=29 Offset=-1]]`.
func outline(message any) string { return outlineValue(reflect.ValueOf(message)) }

func outlineValue(v reflect.Value) string {
	switch v.Kind() {
	case reflect.Pointer:
		return outlineValue(v.Elem())
	case reflect.Array:
		return fmt.Sprint("id", v.Index(0))
	case reflect.Slice:
		items := make([]string, v.Len())
		for i := range items {
			items[i] = outlineValue(v.Index(i))
		}
		return "[" + strings.Join(items, ", ") + "]"
	case reflect.Struct:
		return outlineFields(v)
	}
	return fmt.Sprint(v)
}

func outlineFields(v reflect.Value) string {
	var names, values, lists []string
	for field, value := range v.Fields() {
		if value.IsZero() || field.Name == "Version" {
			continue
		}
		switch text, kind := outlineValue(value), reflect.Indirect(value).Kind(); {
		case text == "" || text == "[]" || text == fmt.Sprint(math.MinInt32):
		case field.Name == "ErrorCode":
			values = slices.Insert(values, 0, "error="+text)
		case field.Name == "ErrorMessage":
			values = append(values, "("+text+")")
		case strings.HasSuffix(field.Name, "AuthorizedOperations") && value.CanInt():
			values = append(values, "may="+operationNames(value.Int()))
		case kind == reflect.String || kind == reflect.Array || field.Name == "Partition":
			names = append(names, text)
		case kind == reflect.Slice || kind == reflect.Struct:
			lists = append(lists, text)
		default:
			values = append(values, field.Name+"="+text)
		}
	}
	return strings.Join(slices.Concat(names, values, lists), " ")
}

func operationNames(bits int64) string {
	var names []string
	for op := range kmsg.ACLOperation(32) {
		if bits&(1<<op) != 0 {
			names = append(names, op.String())
		}
	}
	return strings.Join(names, "|")
}

// versions is a range of request versions.
type versions struct{ first, last int16 }

var everyVersion = since(0)

func since(first int16) versions { return versions{first, math.MaxInt16} }
func upTo(last int16) versions   { return versions{0, last} }

// of returns the versions in the range that exist for a request.
func (r versions) of(key kmsg.Key) (list []int16) {
	for v := r.first; v <= min(r.last, key.Request().MaxVersion()); v++ {
		list = append(list, v)
	}
	return list
}
