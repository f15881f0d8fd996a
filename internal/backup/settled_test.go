package backup

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/auth"
)

// mixed is a node whose cluster has one more member.
type mixed struct {
	plainNode
	other core.NodeInfo
}

type mixedCluster struct {
	front.Cluster
	other core.NodeInfo
}

func (m mixed) Cluster() front.Cluster        { return mixedCluster{m.plainNode.Cluster(), m.other} }
func (c mixedCluster) Nodes() []core.NodeInfo { return append(c.Cluster.Nodes(), c.other) }

func TestBackupIsRefusedAtOnceIfANodeCannotTakePart(t *testing.T) {
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer peer.Close()
	var call auth.Call = func(core.NodeID) (net.Conn, error) { return net.Dial("tcp", peer.Listener.Addr().String()) }
	n := startFaulty(t).plainNode
	for version, want := range map[int]string{1: "upgrade that node", core.ClusterVersion: "clocks"} {
		s := New(mixed{n, core.NodeInfo{Peer: core.Peer{Node: 2}, Alive: true, Newest: version}},
			Options{Call: call, Log: slog.New(slog.DiscardHandler)})
		w := httptest.NewRecorder()
		s.create(w, httptest.NewRequest(http.MethodGet, Path, nil))
		s.Close()
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) || bytes.Contains(w.Body.Bytes(), []byte("TRBK")) {
			t.Errorf("a node of cluster version %d: got %d %s", version, w.Code, w.Body)
		}
	}
}

func TestKeepErrorDependsOnStatusAndNotOnText(t *testing.T) {
	for want, err := range map[string]error{
		"check that their clocks":  fmt.Errorf("keep: %w", &auth.StatusError{Node: 2, Code: http.StatusUnauthorized}),
		"upgrade that node first":  &auth.StatusError{Node: 2, Code: http.StatusNotFound},
		"did not respond: a proxy": errors.New("a proxy answered 404"),
	} {
		if got := keepError(core.NodeInfo{Newest: core.ClusterVersion}, err); !strings.Contains(got.Error(), want) {
			t.Errorf("%v: got %v, want %q", err, got, want)
		}
	}
}
