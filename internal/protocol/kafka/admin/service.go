package admin

import (
	"trine/internal/protocol/kafka/env"
	"trine/internal/protocol/kafka/group"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/protocol/kafka/settings"
	"trine/internal/protocol/kafka/topics"
	"trine/internal/service/auth"
)

// Service handles the requests of this package. It has no state of its own, and is safe for concurrent use.
type Service struct {
	Node   *env.Node
	Topics *topics.Manager
	Quotas *quota.Book
	Gate   *auth.Gate // nil if the node has no users and rules

	BrokerSettings *settings.BrokerStore
	GroupSettings  *settings.GroupStore
	GroupDefaults  group.Config

	Dir  string                     // the only log directory
	Disk func() (total, free int64) // its space in bytes; may be nil
}
