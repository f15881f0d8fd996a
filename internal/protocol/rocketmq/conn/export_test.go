package conn

func (c *Conn) RefusesSends() bool { return c.shutdown.refusesSends }
