package httpjson

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"

	"trine/internal/core"
)

// Decode reads a request body into v, which points to a struct. Unknown fields are errors. Parse errors have the kind
// core.Invalid, and name JSON's fields and types instead of Go's.
func Decode(body io.Reader, v any) error {
	d := json.NewDecoder(body)
	d.DisallowUnknownFields()
	d.UseNumber()
	err := d.Decode(v)
	if end := d.InputOffset(); err == nil && d.Decode(new(json.RawMessage)) != io.EOF {
		err = fmt.Errorf("invalid JSON: unexpected text after byte %d", end)
	}
	var syntax *json.SyntaxError
	var mismatch *json.UnmarshalTypeError
	switch {
	case err == nil || errors.Is(err, errBodyMemory):
		return err
	case err == io.EOF:
		err = errors.New("the body is empty; expected a JSON object")
	case err == io.ErrUnexpectedEOF:
		err = errors.New("invalid JSON: unexpected end of input")
	case errors.As(err, &syntax):
		err = fmt.Errorf("invalid JSON at byte %d: %w", syntax.Offset, err)
	case errors.As(err, &mismatch):
		err = fmt.Errorf("%s must be %s", location(mismatch), expectedType(mismatch))
	case strings.HasPrefix(err.Error(), "json: "): // an unknown field, for which there is no error type
		err = errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	return &core.Error{Op: "parse request", Kind: core.Invalid, Err: err}
}

// DecodeChange is like Decode, but also checks the top-level fields against their tags, which are described at Route.
// An empty text or list would otherwise count as an omitted field, which often selects everything.
func DecodeChange(body io.Reader, v any) error {
	var text bytes.Buffer
	if err := Decode(io.TeeReader(body, &text), v); err != nil {
		return err
	}
	decoded := reflect.ValueOf(v).Elem()
	if decoded.Kind() != reflect.Struct {
		return nil
	}
	var given map[string]json.RawMessage
	if json.NewDecoder(&text).Decode(&given) != nil || given == nil {
		return core.Fail("parse request", core.Invalid, "the body must be an object")
	}
	for _, f := range Parameters(decoded.Type(), "json") {
		name := NameOf(f, "json")
		present := false
		for key, raw := range given { // encoding/json ignores the case of names
			present = present || strings.EqualFold(key, name) && string(raw) != "null"
		}
		if reason := checkField(reflect.Indirect(decoded.FieldByIndex(f.Index)), f.Tag, present); reason != "" {
			return core.Fail(fmt.Sprintf("field %q", name), core.Invalid, "%s", reason)
		}
	}
	return nil
}

func checkField(v reflect.Value, tag reflect.StructTag, present bool) (reason string) {
	switch kind := v.Kind(); {
	case !present && tag.Get("required") == "true":
		return "a value is required"
	case !present:
		return ""
	case (kind == reflect.String || kind == reflect.Slice) && v.Len() == 0 && tag.Get("empty") != "ok":
		return emptyValue
	case kind == reflect.Slice:
		for i := 0; i < v.Len() && reason == ""; i++ {
			reason = checkField(v.Index(i), tag, true)
		}
		return reason
	}
	return checkValue(v, tag)
}

// InvalidParameter returns the error for a request parameter whose value is not acceptable. why follows the value in
// its text, as in "is not an integer".
func InvalidParameter(name, value, why string) error {
	return &core.Error{Op: "parse parameter", Name: name, Kind: core.Invalid, Detail: strconv.Quote(value) + " " + why}
}

// location names the value in a request that has the wrong type.
func location(e *json.UnmarshalTypeError) string {
	if e.Field == "" {
		return "the body"
	}
	return strconv.Quote(e.Field)
}

// expectedType describes the JSON values that would have been accepted.
func expectedType(e *json.UnmarshalTypeError) string {
	t := e.Type
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	zero, isNumber := reflect.Zero(t), strings.HasPrefix(e.Value, "number")
	switch k := t.Kind(); {
	case zero.CanInt() && isNumber:
		return fmt.Sprintf("an integer of at most %d", uint64(1)<<(t.Bits()-1)-1)
	case zero.CanUint() && isNumber:
		return fmt.Sprintf("an integer from 0 to %d", uint64(1)<<t.Bits()-1)
	case zero.CanInt() || zero.CanUint() || zero.CanFloat():
		return "a number"
	case k == reflect.String:
		return "a string"
	case k == reflect.Bool:
		return "true or false"
	case k == reflect.Slice || k == reflect.Array:
		return "an array"
	}
	return "an object"
}
