package catalog

import "trine/internal/core"

// CheckDrain returns the error with which a Drain would fail now.
func (c *Catalog) CheckDrain(d core.Draining) error {
	return membership{c}.checkDrain(d).Err("drain node")
}

// CheckDecide returns the error with which a Decide would fail now.
func (c *Catalog) CheckDecide(name string, d core.DiskID) error {
	return c.elections().checkDecide(name, d).Err("elect")
}

// CheckReplicas returns the error with which an alteration of a stream, followed by a Move, would fail now. Either may be nil.
func (c *Catalog) CheckReplicas(name string, a *core.Alteration, to []core.NodeID) error {
	const op = "change replicas"
	st, ok := c.names.Get(name)
	if !ok {
		return refused(core.NotExist, name, "").Err(op)
	}
	policy := st.Policy
	if to != nil {
		if err := c.moves().checkMove(name, to).Err("move"); err != nil {
			return err
		}
	}
	if a != nil {
		tried := c.without()
		tried.addStream(st.alone())
		if err := Outcome(op, tried.Apply(c.applied+1, Put(core.Peer{}, []core.Change{{Stream: name, IfID: st.ID, Alter: a}}))); err != nil {
			return err
		}
		policy = tried.streams[st.ID].Policy
	}
	if to == nil {
		return nil
	}
	return c.moves().checkZones(name, policy, to, len(to)).Err("move")
}
