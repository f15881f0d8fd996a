package socket

// Receiver is a Conn that can have the rest of a large request read directly into the request's memory.
type Receiver interface {
	// ReceiveBuffer is called before a read, with the lock held. It returns the memory to read into, or nil for the
	// reader's own buffer. The next Feed gets a prefix of it. Until then, the Conn must not use that memory.
	ReceiveBuffer() []byte
}

// receiveBuffer returns the memory that the Conn offers for the next read, if any. Call it with the lock held.
func (c *socket) receiveBuffer() []byte {
	if r, ok := c.conn.(Receiver); ok && !c.ending && c.out.framing == nil {
		return r.ReceiveBuffer()
	}
	return nil
}
