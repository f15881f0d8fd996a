package monitor

import (
	"context"
	"slices"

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
	found, err := s.describeShared(ctx, []shape{sharedShape(id, view, streams)})
	if err != nil {
		return nil, err
	}
	return found[0], nil
}

// SharedObjects returns the shared topics and streams under their names in the other protocols.
func (s *Survey) SharedObjects(ctx context.Context) ([]*Object, error) {
	var shapes []shape
	for _, view := range s.shares.All() {
		id, names := Object{Protocol: view.With}, []string{view.Name}
		if view.With.HasVHosts() {
			id.VHost = "/"
			for i := range view.Logs {
				names = append(names, view.Queue(i))
			}
		}
		for _, id.Name = range slices.Compact(names) {
			if found, streams := s.lookupShared(&id); found != nil {
				shapes = append(shapes, sharedShape(id, found, streams))
			}
		}
	}
	if len(shapes) == 0 {
		return nil, nil
	}
	return s.describeShared(ctx, shapes)
}

func sharedShape(id Object, view *sharing.View, streams []*core.Stream) shape {
	if id.Kind = "topic"; id.Protocol.HasVHosts() {
		id.Kind = "stream"
	}
	id.Type, id.Promise.Text = typeOf(id.Kind, streams[0]), wording(streams...)
	id.SharedFrom = string(view.Owner) + "/" + view.Of
	if id.Partitions = len(streams); id.Partitions == 1 {
		id.Stream = streams[0].Name
	}
	return shape{id, streams}
}

func (s *Survey) describeShared(ctx context.Context, shapes []shape) ([]*Object, error) {
	of, _, err := s.figures.Get(ctx)
	if err != nil {
		return nil, err
	}
	return list(shapes, of, s.readers(ctx, shapes, of), s.core.Cluster().Nodes(), s.Leaders(ctx)), nil
}

// CheckOwned returns an error if o belongs to another protocol. Only the owner may purge or change a shared topic.
func (o *Object) CheckOwned(op string) error {
	if o.SharedFrom == "" {
		return nil
	}
	return &core.Error{Op: op, Name: o.Name, Kind: core.Invalid, Detail: "it is shared from " + o.SharedFrom + "; use that name instead"}
}
