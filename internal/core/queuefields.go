package core

import "trine/internal/core/wire"

// Fields encodes or decodes q, on links between clusters and in backups.
func (q *QueueSettings) Fields(c *wire.Coder) {
	wire.Int(c, 1, &q.TTLMs)
	wire.Int(c, 2, &q.LengthMax)
	wire.Int(c, 3, &q.BytesMax)
	wire.Int(c, 4, &q.IdleMs)
	c.Bytes(5, &q.ForwardTo)
	wire.Int(c, 6, &q.DeliveryLimit)
	wire.Uint(c, 7, &q.Priorities)
	c.Flag(8, &q.DropHead)
	c.Flag(9, &q.SingleActive)
	c.Flag(10, &q.AutoDelete)
	c.Flag(11, &q.ForwardRetry)
	c.Flag(12, &q.ReturnToBack)
	q.QueueOptions.Field(c, 13)
}

// Fields encodes or decodes o, in the cluster metadata, on links between clusters and in backups.
func (o *QueueOptions) Fields(c *wire.Coder) {
	c.Flag(1, &o.StrictPriorities)
	c.Flag(2, &o.TrackReturns)
	c.Flag(3, &o.Retry.Failed)
	c.Flag(4, &o.Retry.Requeued)
	wire.Int(c, 5, &o.Retry.MinMs)
	wire.Int(c, 6, &o.Retry.MaxMs)
	wire.Int(c, 7, &o.DisconnectedMs)
	c.Flag(8, &o.SetAside)
	c.Flag(9, &o.Replaced)
}

// Field encodes or decodes o as the nested field n, which is omitted if o is zero.
func (o *QueueOptions) Field(c *wire.Coder, n wire.Number) {
	var p *QueueOptions
	if *o != (QueueOptions{}) {
		p = o
	}
	if wire.Value(c, n, &p, (*QueueOptions).Fields); c.Reading() && p != nil {
		*o = *p
	}
}

// Fields encodes or decodes t, between nodes and between clusters.
func (t *TrackedMessage) Fields(c *wire.Coder) {
	wire.Int(c, 1, &t.Offset)
	wire.Int(c, 2, &t.Order)
	wire.Int(c, 3, &t.Requeued)
	wire.Int(c, 4, &t.NotBefore)
	c.Bytes(5, &t.Annotations)
}

// Fields encodes or decodes r.
func (r *TTLRule) Fields(c *wire.Coder) {
	wire.Int(c, 1, &r.From)
	wire.Int(c, 2, &r.Ms)
}

// Fields encodes or decodes r.
func (r *OffsetRange) Fields(c *wire.Coder) {
	wire.Int(c, 1, &r.From)
	wire.Int(c, 2, &r.To)
}

// Fields encodes or decodes r.
func (r *CountedRange) Fields(c *wire.Coder) {
	r.OffsetRange.Fields(c)
	wire.Int(c, 3, &r.Count)
}
