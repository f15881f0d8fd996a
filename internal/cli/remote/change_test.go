package remote

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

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

// slowNode plans at once, and passes the request for the change to apply.
func slowNode(t *testing.T, apply http.HandlerFunc) *Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, httpjson.PlanPrefix) {
			io.WriteString(w, `{"changes":[]}`)
			return
		}
		apply(w, r)
	}))
	t.Cleanup(server.Close)
	return &Client{At: server.URL}
}

func TestInterruptReportsThatChangesRemain(t *testing.T) {
	c := slowNode(t, func(_ http.ResponseWriter, r *http.Request) {
		_ = syscall.Kill(os.Getpid(), syscall.SIGINT)
		<-r.Context().Done()
	})
	for _, returnsPlan := range []bool{false, true} {
		ch := c.Changer(new(cobra.Command), 0)
		ch.Yes, ch.ReturnsPlan = true, returnsPlan
		err := ch.RunAll(Request{Method: http.MethodPost, Path: "definitions"})
		if err == nil || !strings.HasPrefix(err.Error(), "interrupted; the changes that were made so far remain") {
			t.Errorf("with ReturnsPlan %t: got the error %v", returnsPlan, err)
		}
	}
}

func TestChangeWaitsLongerThanAReadForTheReasonOfTheNode(t *testing.T) {
	const readTimeout = 200 * time.Millisecond
	c := slowNode(t, func(w http.ResponseWriter, _ *http.Request) {
		time.Sleep(3 * readTimeout)
		w.WriteHeader(http.StatusGatewayTimeout)
		io.WriteString(w, `{"error":"no majority"}`)
	})
	c.HTTP.Timeout = readTimeout
	err := c.Call(http.MethodGet, "topics", nil, nil, nil)
	if err == nil || !strings.Contains(err.Error(), "failed: no response within 200ms; the node may be hung") {
		t.Errorf("the read got the error %v", err)
	}
	ch := c.Changer(new(cobra.Command), 0)
	ch.Yes, ch.ReturnsPlan = true, true
	if err := ch.RunAll(Request{Method: http.MethodPost, Path: "topics"}); !RefusedWith(err, "no majority") {
		t.Errorf("the change got the error %v, want that of the node", err)
	}
}
