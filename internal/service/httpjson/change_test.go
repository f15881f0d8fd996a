package httpjson

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/fronttest"
)

func TestChangeBeginsOnlyWhileTheClientWaits(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	ctx, leave := context.WithCancel(t.Context())
	sent := strings.NewReader("{}")
	r := httptest.NewRequestWithContext(ctx, "POST", "/", sent)
	if err := BeginChange(r, b.Cluster()); err != nil || sent.Len() != 0 {
		t.Errorf("got %v with %d unread bytes, want neither", err, sent.Len())
	}
	if body, _ := io.ReadAll(r.Body); string(body) != "{}" {
		t.Errorf("the handler gets the body %q", body)
	}
	leave()
	if BeginChange(r, b.Cluster()) == nil {
		t.Error("the change began after the client had left")
	}
}

// minority is the view of a node that has long had no majority.
type minority struct{ front.Cluster }

func (minority) Nodes() []core.NodeInfo { return []core.NodeInfo{{Self: true, Doubted: true}} }

func TestChangeBeginsWithoutAMajority(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	if err := BeginChange(httptest.NewRequest("POST", "/", nil), minority{b.Cluster()}); err != nil {
		t.Error(err)
	}
}

func TestTimeoutNamesALostMajority(t *testing.T) {
	b := fronttest.New()
	defer b.Close()
	for _, timeout := range []time.Duration{time.Second, NoTimeout} {
		err := API{Cluster: minority{b.Cluster()}}.explainTimeout(context.DeadlineExceeded, timeout)
		if !strings.Contains(Message(err), "cannot reach a majority") || Status(err) != http.StatusGatewayTimeout {
			t.Errorf("with the timeout %v: got %q with status %d", timeout, Message(err), Status(err))
		}
	}
	err := API{Cluster: b.Cluster()}.explainTimeout(context.DeadlineExceeded, time.Second)
	if !strings.HasPrefix(Message(err), "no response from the cluster within 1s") {
		t.Errorf("with a majority: got %q", Message(err))
	}
}
