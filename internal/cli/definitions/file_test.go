package definitions

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// readText returns a file's sections as JSON. The file "secret" beside it has a password.
func readText(t *testing.T, text string) (string, error) {
	dir := t.TempDir()
	for name, content := range map[string]string{"definitions": text, "secret": "hunter2\r\n", "blank": "\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	sections, err := read(filepath.Join(dir, "definitions"))
	encoded, _ := json.Marshal(sections)
	return string(encoded), err
}

func TestFileIsReadWithoutChangingItsValues(t *testing.T) {
	for text, want := range map[string]string{
		"a: [0123, 1.10, 0x1F, 2027-01-08, no, 1e3]":  `{"a":["0123","1.10","0x1F","2027-01-08","no","1e3"]}`,
		"a: [604_800_000, 0.5, 1.0, -1, true, null]":  `{"a":[604800000,0.5,1,-1,true,null]}`,
		"a: {404: x, true: y}":                        `{"a":{"404":"x","true":"y"}}`,
		"a: &base {x: 1}\nb: {<<: *base, y: 2}":       `{"a":{"x":1},"b":{"x":1,"y":2}}`,
		"\ufeff---\r\na: 1 # comment\r\n---\r\n":      `{"a":1}`,
		"\ufeff\n{\n\t\"a\": 9223372036854775807\n}":  `{"a":9223372036854775807}`,
		"users: [{name: app, password_file: secret}]": `{"users":[{"name":"app","password":"hunter2"}]}`,
	} {
		if got, err := readText(t, text); err != nil || got != want {
			t.Errorf("%q: got %s and %v, want %s", text, got, err, want)
		}
	}
}

func TestAmbiguousFileIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		"":                                  "the file is empty",
		"- a":                               "expected sections",
		"a: 1\nb: 2\na: 3":                  `line 3: mapping key "a" already defined`,
		"a: 1\n---\nb: 2":                   "a second YAML document",
		"{\"a\": 1,\n\"a\": 2}":             "line 2: invalid JSON: duplicate",
		"{\"a\": 1}\n{\"b\": 2}":            "line 2: invalid JSON",
		"a:\n\t- b":                         "line 2",
		"a:\n\tb: 1":                        "instead of tabs",
		"name: *":                           "quote a value",
		"name: *eu":                         "quote a value",
		"users: [{password_file: missing}]": "no such file",
		"users: [{password_file: blank}]":   "password",
		"users: [{password_file: secret, password: x}]": "excludes password",
	} {
		if _, err := readText(t, text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want the error %q", text, err, want)
		}
	}
}

func TestExportedYAMLIsReadAsItWasWritten(t *testing.T) {
	tricky := rapid.SampledFrom([]string{"", "null", "~", "true", "0123", "1.10", "2027-01-08", "<<", "*", " a\n b\n", "#", "a: b", "\x7f\u0085"})
	text := rapid.OneOf(tricky, rapid.String())
	value := rapid.OneOf(text.AsAny(), rapid.Int64().AsAny(), rapid.Bool().AsAny(), rapid.SliceOf(text).AsAny())
	rapid.Check(t, func(t *rapid.T) {
		want, _ := json.Marshal(map[string]any{"section": rapid.MapOf(text, value).Draw(t, "fields")})
		exported, err := toYAML(want)
		if err != nil {
			t.Fatal(err)
		}
		document, err := parseYAML(exported)
		if got, _ := json.Marshal(document); err != nil || string(got) != string(want) {
			t.Fatalf("got %s and %v, want %s from:\n%s", got, err, want, exported)
		}
	})
}
