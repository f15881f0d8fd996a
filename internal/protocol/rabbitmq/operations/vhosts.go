package operations

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"

	"trine/internal/core"
	"trine/internal/front"
	"trine/internal/front/audit"
	"trine/internal/protocol/rabbitmq/apijson"
	"trine/internal/protocol/rabbitmq/topology"
	"trine/internal/service/operation"
)

// ProtectedKey is the field of a virtual host that prevents its deletion.
const ProtectedKey = "protected_from_deletion"

// QueueTypes are the values of x-queue-type.
var QueueTypes = []string{topology.Classic, topology.Quorum, topology.Stream}

// VHost is a request to store a virtual host. An existing one keeps what is nil or empty, but as in RabbitMQ, it keeps its
// description and tags only in the mode Alter.
type VHost struct {
	Name               string
	Description        *string
	Tags               []string
	QueueType          string
	Tracing, Protected *bool
}

// Subject implements Entry.
func (v VHost) Subject() operation.Change {
	return operation.Change{Kind: "virtual host", Name: v.Name}
}

// DecodeVHost reads the fields of a virtual host.
func DecodeVHost(name string, o object) (v VHost, err error) {
	v.Name = name
	if _, ok := o["description"]; ok {
		v.Description = new(apijson.Text(o, "description"))
	}
	if _, ok := o["tracing"]; ok {
		v.Tracing = new(apijson.Flag(o, "tracing"))
	}
	if _, ok := o[ProtectedKey]; ok {
		v.Protected = new(apijson.Flag(o, ProtectedKey))
	}
	if tags, ok := o["tags"]; ok {
		if v.Tags, err = apijson.Tags(tags); err != nil {
			return v, err
		}
	}
	kind := cmp.Or(apijson.Text(o, "default_queue_type"), apijson.Text(o, "defaultqueuetype")) // the latter is its first name
	if slices.Contains(QueueTypes, kind) {
		v.QueueType = kind
	} else if kind != "" && kind != "undefined" {
		return v, apijson.Bad("invalid queue type: "+kind).Explain(core.Invalid, "unknown queue type %q (use classic, quorum or stream)", kind)
	}
	return v, nil
}

// VHostMetadata returns what RabbitMQ calls the metadata of a virtual host.
func (s *Service) VHostMetadata(h topology.HostDoc) object {
	o := object{"description": h.Description, "tags": apijson.List(h.Tags), "default_queue_type": s.QueueType(h)}
	if h.Protected {
		o[ProtectedKey] = true
	}
	return o
}

// QueueType returns the type of a virtual host's queues that are declared without one.
func (s *Service) QueueType(h topology.HostDoc) string {
	return cmp.Or(h.QueueType, s.Front.DefaultQueueType())
}

// PutVHosts creates or updates virtual hosts. A local user who creates one gets all permissions in it, except with the
// origin Apply. A token does not, because that would grant them to the local user of the same name.
func PutVHosts(s *Session, mode Mode, vhosts ...VHost) (*Op, error) {
	return transact(s, vhosts, accessBatch/2, func(t *txn, v VHost) error {
		if !t.preview { // in each attempt, because the previous one may have lost against a deletion
			if err := s.ClearVHostName(t.ctx, v.Name); err != nil {
				return err
			}
		}
		return t.putVHost(mode, v)
	})
}

// CreateVHostIn adds the creation of a virtual host to a transaction, unless it exists. Call ClearVHostName first.
func CreateVHostIn(s *Session, tx *front.Tx, v VHost) error {
	if topology.HostExists(tx, v.Name) {
		return nil
	}
	t := &txn{Session: s, tx: tx, known: s.Users()}
	if err := t.putVHost(Create, v); err != nil {
		return err
	}
	return t.storeAccess()
}

func (t *txn) putVHost(mode Mode, v VHost) error {
	before, exists := topology.ReadHost(t.tx, v.Name)
	c, err := mode.begin(v, exists)
	if _, deleting := t.tx.Get(topology.TombstoneKey(v.Name)); deleting && !exists && !t.preview {
		return beingDeleted(v.Name)
	}
	if v.Name == "" {
		return apijson.Bad("virtual host name is required")
	} else if err != nil {
		return err
	}
	d := topology.HostDoc{ID: before.ID, QueueType: cmp.Or(v.QueueType, before.QueueType), Tags: v.Tags,
		Tracing: *cmp.Or(v.Tracing, &before.Tracing), Protected: *cmp.Or(v.Protected, &before.Protected)}
	if v.Description != nil {
		d.Description = *v.Description
	} else if mode == Alter {
		d.Description = before.Description
	}
	if v.Tags == nil && mode == Alter {
		d.Tags = before.Tags
	}
	c.Set("description", before.Description, d.Description)
	c.Set("tags", tagList(before.Tags), tagList(d.Tags))
	c.Set("default_queue_type", before.QueueType, d.QueueType)
	c.Set("tracing", audit.Flag(before.Tracing), audit.Flag(d.Tracing))
	c.Set(ProtectedKey, audit.Flag(before.Protected), audit.Flag(d.Protected))
	if !t.describe(c) {
		return nil
	}
	if !exists {
		d.ID = rand.Text()
	}
	put(&t.planned.vhosts, v.Name, d)
	t.tx.Apply(topology.PutHost(v.Name, d))
	if exists {
		return nil
	}
	if !t.preview {
		t.access = append(t.access, t.known.RemoveTenant(v.Name)...) // earlier releases could grant them during a deletion
	}
	if _, isLocal := t.known.Account(t.Caller.User); isLocal && t.Caller.Local() && t.Origin != Apply {
		all := new(".*")
		return t.grant(Replace, Permission{User: t.Caller.User, VHost: v.Name, Configure: all, Write: all, Read: all})
	}
	return nil
}

// ClearVHostName removes the remaining contents of a deleted virtual host. Call it before creating one with that name.
func (s *Session) ClearVHostName(ctx context.Context, name string) error {
	exists := false
	err := s.Update(ctx, func(tx *front.Tx) error {
		_, marked := tx.Get(topology.TombstoneKey(name))
		exists = topology.HostExists(tx, name)
		if !exists && !marked && len(topology.HostContents(s.Front.Core(), name, 1)) > 0 { // earlier releases leave no tombstone
			topology.MarkHostDeleted(tx, name)
		}
		return nil
	})
	if err != nil || exists {
		return err
	}
	if err = s.finishDeletion(ctx, name); err == error(apijson.ErrTimeout) {
		return beingDeleted(name)
	}
	return err
}

func beingDeleted(name string) error {
	return apijson.Unavailable("the contents of a deleted virtual host '" + name + "' are still being removed; retry later")
}

func (s *Session) finishDeletion(ctx context.Context, vhost string) error {
	return await(ctx, func(done func(error)) { s.Front.FinishVHostDeletion(vhost, done) })
}

// DeleteVHost deletes a virtual host with everything in it.
func DeleteVHost(ctx context.Context, s *Session, name string) (*Op, error) {
	return deleteVHost(ctx, s, name, false)
}

// DeleteEmptyVHost is like DeleteVHost, but fails if the virtual host has a queue by the time of the deletion.
func DeleteEmptyVHost(ctx context.Context, s *Session, name string) (*Op, error) {
	return deleteVHost(ctx, s, name, true)
}

func deleteVHost(ctx context.Context, s *Session, name string, ifEmpty bool) (*Op, error) {
	v, view := VHost{Name: name}, s.Front.View()
	remove := func(tx *front.Tx) error {
		h, exists := topology.ReadHost(tx, name)
		if !exists {
			return Missing(v)
		}
		if h.Protected {
			return apijson.NewError(http.StatusPreconditionFailed, "precondition_failed", "virtual host '"+name+
				"' is protected from deletion; to allow it, send DELETE /api/vhosts/NAME/deletion/protection")
		}
		if ifEmpty && len(topology.HostStreams(s.Front.Core(), name)) > 0 {
			return apijson.NewError(http.StatusConflict, "conflict", fmt.Sprintf("virtual host %q is no longer empty", name))
		}
		topology.RemoveHost(tx, name)
		tx.Apply(s.Users().RemoveTenant(name)...)
		return nil
	}
	if _, err := front.Preview(s.Cluster(), remove); err != nil {
		return nil, err
	}
	changes := []operation.Change{deletion(v)}
	streams := topology.HostStreams(s.Front.Core(), name)
	counts := s.count(ctx, streams...)
	for _, stream := range streams {
		c := &changes[0] // for delayed and retained messages
		if _, queue, ok := topology.CutName(stream.Name, topology.StreamPrefix); ok && view.Governed(stream) != nil {
			changes = append(changes, deletion(Queue{VHost: name, Name: queue}))
			c = &changes[len(changes)-1]
		}
		counts.deleteAll(c, stream)
	}
	op := new(Op)
	op.Add(func(ctx context.Context) error {
		var records []audit.Record
		for _, q := range view.Queues(name) {
			if !q.Shared {
				records = append(records, audit.Change("queue.delete", q.Name, "with", "virtual host").In(name))
			}
		}
		if err := s.Update(ctx, remove); err != nil {
			return err
		}
		audit.EffectsOf(ctx).Begin(records...)(nil)
		_ = s.finishDeletion(ctx, name) // the deletion is committed, and the collector continues after a timeout or a failure
		return nil
	}, changes...)
	return op, nil
}
