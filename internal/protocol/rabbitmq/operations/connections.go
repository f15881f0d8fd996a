package operations

import (
	"context"
	"fmt"

	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/service/operation"
)

// Connection is a client's connection to some node.
type Connection struct {
	Name          string
	Backend, User string
	Close         func(context.Context) error
}

// CloseConnections closes connections. A caller who is no administrator may close only their own.
func CloseConnections(s *Session, connections ...Connection) (*Op, error) {
	op := new(Op)
	for _, c := range connections {
		if !s.Administrator && !s.Caller.Is(c.Backend, c.User) {
			return nil, apijson.Denied("User not authorised to access object", nil)
		}
		op.Add(c.Close, operation.Change{Action: operation.Run, Kind: "connection", Name: c.Name,
			Text: fmt.Sprintf("Close connection %q of user %q", c.Name, c.User)})
	}
	return op, nil
}
