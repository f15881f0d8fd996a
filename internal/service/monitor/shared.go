package monitor

import (
	"context"

	"trine/internal/core"
	"trine/internal/front/interop/sharing"
)

// SetShares sets the list of shared topics, so that Get also finds them under their names in the other protocols.
// Call it before the first request.
func (s *Survey) SetShares(shares *sharing.Book) { s.shares = shares }

// lookupShared returns the view and the streams of an object that another protocol owns, or nil.
func (s *Survey) lookupShared(o *Object) (*sharing.View, []*core.Stream) {
	if s.shares == nil {
		return nil, nil
	}
	return s.shares.Lookup(o.Protocol, o.VHost, o.Name)
}

// sharedObject returns the topic or stream queue that another protocol shares under the name of id, or nil.
func (s *Survey) sharedObject(ctx context.Context, id Object) (*Object, error) {
	view, streams := s.lookupShared(&id)
	if view == nil {
		return nil, nil
	}
	of, _, err := s.figures.Get(ctx)
	if err != nil {
		return nil, err
	}
	if id.Kind = "topic"; id.Protocol.HasVHosts() {
		id.Kind = "stream"
	}
	id.Type, id.Promise.Text = typeOf(id.Kind, streams[0]), wording(streams...)
	id.SharedFrom = string(view.Owner) + "/" + view.Of
	if id.Partitions = len(streams); id.Partitions == 1 {
		id.Stream = streams[0].Name
	}
	return list([]shape{{id, streams}}, of, s.readers(ctx), s.core.Cluster().Nodes(), s.Leaders(ctx))[0], nil
}

// CheckOwned returns an error if o belongs to another protocol. Only the owner may purge or change a shared topic.
func (o *Object) CheckOwned(op string) error {
	if o.SharedFrom == "" {
		return nil
	}
	return &core.Error{Op: op, Name: o.Name, Kind: core.Invalid, Detail: "it is shared from " + o.SharedFrom + "; use that name instead"}
}
