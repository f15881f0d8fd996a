package acls

import (
	"reflect"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/service/auth"
	"trine/internal/service/httpjson"
)

func parseQuery(query string) (*Selector, error) {
	s := new(Selector)
	return s, httpjson.DecodeQuery(query, s)
}

// selector parses a query string in which spaces separate the parameters.
func selector(t *testing.T, query string) *Selector {
	t.Helper()
	s, err := parseQuery(strings.ReplaceAll(query, " ", "&"))
	if err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return s
}

func expectInvalid(t *testing.T, query string, err error, want string) {
	t.Helper()
	if core.KindOf(err) != core.Invalid || !strings.Contains(err.Error(), want) {
		t.Errorf("%.100s: got %v, want the error %q", query, err, want)
	}
}

// expectWarnings checks that there is one warning for each of the texts, which it contains.
func expectWarnings(t *testing.T, query string, got []string, want ...string) {
	t.Helper()
	ok := len(got) == len(want)
	for i := 0; ok && i < len(want); i++ {
		ok = strings.Contains(got[i], want[i])
	}
	if !ok {
		t.Errorf("%s: got the warnings %q, want %q", query, got, want)
	}
}

func TestEveryFieldOfASelectorSurvivesItsQueryString(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Selector]()) {
		want := &Selector{}
		switch v := reflect.ValueOf(want).Elem().FieldByIndex(field.Index); v.Kind() {
		case reflect.Bool:
			v.SetBool(true)
		case reflect.String:
			v.SetString(string(auth.Deny))
		default:
			v.Set(reflect.ValueOf([]string{"a&b", "c*"}))
		}
		q := want.Query()
		if got, err := parseQuery(q.Encode()); err != nil || len(q) != 1 || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v is parsed as %+v and %v", field.Name, q, got, err)
		}
	}
}
