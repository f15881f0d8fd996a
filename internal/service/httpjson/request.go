package httpjson

import (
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
