package httpjson

import (
	"reflect"
	"strings"
	"testing"

	"trine/internal/core"
)

type testInput struct {
	Name   string   `query:"name" json:"name" required:"true"`
	Filter string   `query:"filter" json:"filter" empty:"ok"`
	Kind   string   `query:"kind" json:"kind" enum:"queue,topic"`
	Force  bool     `query:"force" json:"force"`
	Count  *int16   `query:"count" json:"count" minimum:"1" maximum:"500"`
	Topics []string `query:"topic" json:"topics"`
}

func expectRefusal(t *testing.T, input string, err error, want string) {
	t.Helper()
	if core.KindOf(err) != core.Invalid || !strings.Contains(Message(err), want) {
		t.Errorf("%s: got %v, want the refusal %q", input, err, want)
	}
}

func TestQueryIsDecodedAndEncoded(t *testing.T) {
	want := testInput{Name: "a&b", Kind: "topic", Force: true, Count: new(int16(500)), Topics: []string{"x", "y"}}
	for _, query := range []string{EncodeQuery(want).Encode(), "name=a%26b&filter=&kind=topic&force=1&count=500&topic=x&topic=y"} {
		var got testInput
		if err := DecodeQuery(query, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v and %v", query, got, err)
		}
	}
	var got testInput
	if err := DecodeQuery("name=a&force=false", &got); err != nil || got.Force {
		t.Errorf("force=false: got %+v and %v", got, err)
	}
}

func TestEmptyUnknownOrAmbiguousParameterIsRefused(t *testing.T) {
	for query, want := range map[string]string{
		"":                      `"name": a value is required`,
		"name=":                 `"name": the value must not be empty`,
		"name=a&force":          `"force": the value must not be empty`,
		"name=a&topic=x&topic=": `"topic": the value must not be empty`,
		"name=a&name=b":         "must not be repeated",
		"nmae=a":                `unknown parameter "nmae" (use name, filter,`,
		"name=a&force=no":       `"no" is not true or false`,
		"name=a&kind=Topic":     `unknown value "Topic" (use queue, topic)`,
		"name=a&count=0":        "below the minimum of 1",
		"name=a&count=501":      "above the maximum of 500",
		"name=a&count=70000":    "out of range",
		"name=%zz":              "invalid URL escape",
		"name=a;force=true":     "semicolon",
	} {
		expectRefusal(t, query, DecodeQuery(query, new(testInput)), want)
	}
}

func TestEmptyOrInvalidFieldOfAChangeIsRefused(t *testing.T) {
	for body, want := range map[string]string{
		`{}`:                             `"name": a value is required`,
		`{"name":null}`:                  `"name": a value is required`,
		`null`:                           "must be an object",
		`{"name":""}`:                    `"name": the value must not be empty`,
		`{"name":"a","Kind":""}`:         `"kind": the value must not be empty`,
		`{"name":"a","topics":[]}`:       `"topics": the value must not be empty`,
		`{"name":"a","topics":["x",""]}`: `"topics": the value must not be empty`,
		`{"name":"a","count":0}`:         "below the minimum",
		`{"name":"a"} {"force":true}`:    "unexpected text",
		`{"name":"a"}}`:                  "unexpected text",
	} {
		expectRefusal(t, body, DecodeChange(strings.NewReader(body), new(testInput)), want)
	}
	if err := DecodeChange(strings.NewReader(`{"name":"a","filter":"","count":null}`+"\n"), new(testInput)); err != nil {
		t.Error(err)
	}
}
