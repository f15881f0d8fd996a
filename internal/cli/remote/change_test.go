package remote

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"trine/internal/service/httpjson"
)

func TestLostResponseReportsThatTheChangeMayBeApplied(t *testing.T) {
	for name, test := range map[string]struct{ returnsPlan, losesPlan, mayBeApplied bool }{
		"during the plan":         {losesPlan: true},
		"after the plan":          {mayBeApplied: true},
		"without a separate plan": {returnsPlan: true, mayBeApplied: true},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if test.losesPlan || !strings.HasPrefix(r.URL.Path, httpjson.PlanPrefix) {
				panic(http.ErrAbortHandler)
			}
			io.WriteString(w, `{"changes":[]}`)
		}))
		defer server.Close()
		ch := (&Client{At: server.URL}).Changer(new(cobra.Command), 0)
		ch.Yes, ch.ReturnsPlan = true, test.returnsPlan
		err := ch.RunAll(Request{Method: http.MethodPost, Path: "definitions"})
		if err == nil || strings.Contains(err.Error(), "may have been applied") != test.mayBeApplied {
			t.Errorf("%s: got the error %v", name, err)
		}
	}
}
