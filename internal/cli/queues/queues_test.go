package queues

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestUnavailableQueueIsNotReportedAsMissing(t *testing.T) {
	for _, reason := range []string{
		"home node 'trine@1' of durable queue 'q' in vhost '/' is down or inaccessible",
		"failed to perform operation on queue 'q' in vhost '/' due to timeout",
	} {
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNotFound)
			fmt.Fprintf(w, `{"reason":%q}`, reason)
		}))
		defer node.Close()
		for _, line := range []string{"requeue q", "purge q", "delete q --if-exists"} {
			cmd := Queue()
			cmd.SilenceErrors, cmd.SilenceUsage = true, true
			cmd.SetArgs(append(strings.Fields(line), "--http", node.URL))
			if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), reason) {
				t.Errorf("%s: got the error %v, want %q", line, err, reason)
			}
		}
	}
}
