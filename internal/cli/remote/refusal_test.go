package remote

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestUnknownRouteIsReportedAsAnOldNode(t *testing.T) {
	const generic = `{"error":"Object Not Found","reason":"Not Found"}`
	for _, test := range []struct {
		path   string
		status int
		body   string
		old    bool
	}{
		{"transactions", http.StatusNotFound, generic, true},
		{"topics", http.StatusMethodNotAllowed, "", true},
		{"object", http.StatusNotFound, `{"error":"topic \"a\" not found"}`, false},
		{Rabbit("users", "a"), http.StatusNotFound, generic, false},
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(test.status)
			fmt.Fprint(w, test.body)
		}))
		err := (&Client{At: node.URL}).Call(http.MethodGet, test.path, nil, nil, nil)
		node.Close()
		if err == nil || strings.Contains(err.Error(), "too old") != test.old {
			t.Errorf("%s: got %v, want too old = %v", test.path, err, test.old)
		}
	}
}
