package management

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"
	"time"

	"trine/internal/front/fronttest"
	"trine/internal/service/auth"
)

func TestConnectionOfASilentNodeIsUnavailableInsteadOfMissing(t *testing.T) {
	s := newStage(t, fronttest.Nodes(2)) // Node 2 has no address, so requests to it fail.
	nodes := s.core.Cluster().Nodes()
	for _, c := range []struct {
		name                string
		alive, silent, gone bool
		missing, closeAll   int
	}{
		{"request fails", true, false, false, 503, 503},
		{"no heartbeats", true, true, false, 503, 503},
		{"process ended", true, true, true, 404, 204},
		{"declared failed", false, true, false, 404, 204},
	} {
		t.Log(c.name)
		nodes[1].Alive, nodes[1].Silent, nodes[1].Gone = c.alive, c.silent, c.gone
		s.core.SetNodes(nodes)
		for _, path := range []string{"connections/x", "connections/x/channels", "connections/x/sessions", "channels/x",
			"stream/connections/%2F/x", "stream/connections/%2F/x/consumers"} {
			s.want(c.missing, "GET", path, nil)
		}
		s.want(c.missing, "DELETE", "connections/x", nil)
		s.want(c.missing, "DELETE", "stream/connections/%2F/x", nil)
		s.want(c.closeAll, "DELETE", "connections/username/app", nil)
		s.want(200, "GET", "connections", nil)
	}
}

func TestNodeWithoutAMQPHasNoConnections(t *testing.T) {
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	s := newStage(t, fronttest.Nodes(2))
	nodes := s.core.Cluster().Nodes()
	nodes[1].Addresses = map[string]string{auth.HTTPName: other.Listener.Addr().String()}
	s.core.SetNodes(nodes)
	s.want(404, "GET", "connections/x", nil)
	s.want(204, "DELETE", "connections/username/app", nil)
}

func TestConnectionIsClosedWhileAnotherNodeIsSilent(t *testing.T) {
	s := newStage(t, fronttest.Nodes(2))
	for status, path := range map[int]func() string{
		204: func() string { return url.PathEscape(s.conn.LocalAddr().String() + " -> " + s.at) },
		503: func() string { return "username/guest" },
	} {
		s.conn = nil
		s.dial()
		s.want(status, "DELETE", "connections/"+path(), nil)
		for deadline := time.Now().Add(time.Minute); !s.conn.IsClosed(); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("DELETE connections/%s did not close the connection", path())
			}
		}
	}
}
