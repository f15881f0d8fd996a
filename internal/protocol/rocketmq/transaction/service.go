package transaction

import (
	"sync"

	"trine/internal/core"
	"trine/internal/protocol/rocketmq/availability"
	"trine/internal/protocol/rocketmq/conn"
	"trine/internal/protocol/rocketmq/env"
	"trine/internal/protocol/rocketmq/membership"
	"trine/internal/protocol/rocketmq/nameserver"
	"trine/internal/protocol/rocketmq/offsets"
	"trine/internal/protocol/rocketmq/remoting"
	"trine/internal/protocol/rocketmq/request"
	"trine/internal/protocol/rocketmq/store"
	"trine/internal/protocol/rocketmq/topology"
	"trine/internal/protocol/rocketmq/wire"
	"trine/internal/service/auth"
)

// Requests lists the requests that this package handles.
var Requests = []request.Row[func(*Service, *conn.Conn, core.Now)]{
	// The handler checks the permission itself, when it has read the real topic from the half message.
	{Code: wire.EndTransaction, Permission: request.LoginOnly, RunIfAbandoned: true, Handler: (*Service).endTransaction},
	{Code: wire.ResumeCheck, Permission: request.AlterCluster, Audit: remoting.Audited("transaction.resume-check", "msgId"),
		Handler: (*Service).resumeCheck},
}

// Service ends and checks transactions. It is safe for concurrent use.
type Service struct {
	Node      *env.Node
	Available *availability.Tracker
	Store     *store.Store
	Offsets   *offsets.Store
	Members   *membership.Registry
	Routes    *nameserver.Groups
	Peers     *auth.Nodes // nil if checks are not forwarded to other nodes

	mu       sync.Mutex
	checkers map[string]*checker // by broker name
}

// Tick starts and stops the checkers of the brokers whose routes point to this node, and runs the checkpoints and checks that
// are due. Call it regularly.
func (s *Service) Tick(now core.Now) {
	topic := s.Node.View.Topic([]byte(topology.HalfTopic))
	if topic == nil {
		return
	}
	for _, p := range topic.Parts {
		routedHere := !s.Node.View.Inactive() && s.Routes.RoutedHere(s.Node.View.Group(p.Group))
		switch c, created := s.checkerFor(p.Queues[0], routedHere); {
		case created:
			s.loadCheckpoint(c)
		case c != nil:
			s.followNewOpTopic(c)
			s.saveCheckpoint(c, now)
			s.trimIfDue(c, now)
			s.checkIfDue(c, now)
		}
	}
}
