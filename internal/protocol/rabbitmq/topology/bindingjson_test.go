package topology

import (
	"encoding/json"
	"reflect"
	"slices"
	"testing"
)

var fullBinding = BindingDoc{Source: "orders", Destination: "a/b", ToQueue: true, Key: "eu.*, }", Arguments: []byte{1, 2, 255, 4},
	SourceRevision: 7, Stream: 1 << 40, DestRevision: 19, Order: 3}

func TestUsualBindingsNeedNoReflection(t *testing.T) {
	for field, value := range reflect.ValueOf(fullBinding).Fields() {
		if value.IsZero() {
			t.Errorf("fullBinding does not set %s", field.Name)
		}
	}
	for _, want := range []BindingDoc{fullBinding, {}} {
		var got BindingDoc
		if !decodePlainBinding(jsonOf(want), &got) || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestAlteredBindingsAreDecodedLikeAnyJSON(t *testing.T) {
	compare := func(data []byte) {
		var got, want BindingDoc
		err, wantErr := decodeBinding(data, &got), json.Unmarshal(data, &want)
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Fatalf("%q: got %+v and %v, want %+v and %v", data, got, err, want, wantErr)
		}
	}
	valid := jsonOf(fullBinding)
	for i := range valid {
		for end := i; end <= len(valid); end++ {
			compare(slices.Concat(valid[:i], valid[end:]))
		}
		for _, inserted := range []string{`"`, `\`, `\"`, `\u003c`, "é", "\xff", "\n", " ", "0", "-", "+", "_", "}", "99999999999999999999"} {
			compare(slices.Concat(valid[:i], []byte(inserted), valid[i:]))
		}
	}
}
