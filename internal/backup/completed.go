package backup

import (
	"context"
	"time"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/service/httpjson"
	"trine/internal/service/monitor"
	"trine/internal/service/operation"
)

// Completed reports a complete backup of the whole cluster. Only the client knows that it has stored one.
type Completed struct {
	Begun  int64 `json:"begun" required:"true" minimum:"1" doc:"when the backup began"`
	Manual bool  `json:"manual,omitempty" doc:"whether a person made it; it is then recorded only if an earlier one was"`
}

// clockSkew is how far the node that has created a backup may be ahead of this one.
const clockSkew = time.Minute

func (s *Server) planCompleted(_ *httpjson.Request, _ httpjson.None, c Completed) (*operation.Op[Completed], error) {
	if c.Begun > int64(s.stamp())+clockSkew.Milliseconds() { // it would suppress the alert
		return nil, invalid("record backup", "the time %d is in the future", c.Begun)
	}
	cluster := s.c.Cluster()
	op := &operation.Op[Completed]{Result: c}
	// After the first record, the status expects a backup every day. One backup by hand must not cause that.
	if last := monitor.LastBackup(cluster); core.Stamp(c.Begun) > last && (last != 0 || !c.Manual) {
		op.Add(func(ctx context.Context) error {
			return front.AwaitUpdate(ctx, cluster, func(tx *front.Tx) error {
				tx.Overwrite(monitor.RecordBackup(core.Stamp(c.Begun)))
				return nil
			})
		}, operation.Change{Action: operation.Update, Kind: "cluster", Text: "Record the time of the last complete backup"})
	}
	return op, nil
}
