package server

import (
	"context"
	"errors"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"trine/internal/core"
	"trine/internal/journal/vfs"
	"trine/internal/node"
	"trine/internal/protocol"
)

// patient is a server whose clients never leave by themselves.
type patient struct{ cut chan error }

func (p patient) Shutdown(ctx context.Context) error {
	<-ctx.Done()
	p.cut <- ctx.Err()
	return nil
}

func TestFailedNodeDoesNotWaitForItsClients(t *testing.T) {
	fs := vfs.NewFaultFS(vfs.NewMemFS())
	n, err := node.Start(t.Context(), node.Config{Node: 1, Dir: "d", FS: fs, Listen: "127.0.0.1:0"})
	if err != nil {
		t.Fatal(err)
	}
	fs.Inject(vfs.Fault{Op: vfs.OpSync, Err: syscall.EIO, Drop: true})
	n.Streams().Define(core.Definition{Name: "t/q", Policy: core.Single(core.FlushEach)},
		func(*core.Stream, error) {})
	<-n.Done()
	log := slog.New(slog.DiscardHandler)
	clients := patient{make(chan error, 1)}
	s := &server{log: log, node: n, host: &protocol.Host{}}
	s.host.Serving(clients)
	s.end(false, stopMax)
	if err := <-clients.cut; !errors.Is(err, context.Canceled) {
		t.Errorf("clients were cut by %v", err)
	}
}

// stuck is a server that never comes to its end.
type stuck struct{}

func (stuck) Shutdown(context.Context) error { select {} }

func TestStopEndsThoughAPartOfItIsStuck(t *testing.T) {
	s := &server{log: slog.New(slog.DiscardHandler), host: &protocol.Host{}}
	s.host.Serving(stuck{})
	if s.end(true, time.Millisecond) {
		t.Error("the stop counts as clean")
	}
}
