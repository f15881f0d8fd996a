package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"time"
)

// patient gives the client time to take the next part of what is sent; false: the connection is ending,
// and has its time. Lock held.
func (c *socket) patient() bool {
	if c.ending {
		return false
	}
	// checkStall must see the progress of a long write. TLS cannot continue after a timeout, so it writes in pieces.
	if _, encrypted := c.nc.(*tls.Conn); !encrypted {
		_ = c.nc.SetWriteDeadline(time.Now().Add(c.s.o.stallInterval))
	}
	return true
}

// send writes all parts, however slowly the client takes them. It removes the written bytes from parts.
func (c *socket) send(parts [][]byte) error {
	_, whole := c.nc.(*tls.Conn) // it can write nothing more once a write of it was late
	for bufs := net.Buffers(parts); ; {
		var n int64
		var err error
		if whole {
			n, err = sendPiece(c.nc, &bufs)
		} else {
			n, err = bufs.WriteTo(c.nc)
		}
		late := errors.Is(err, os.ErrDeadlineExceeded)
		if err != nil && !late || err == nil && len(bufs) == 0 {
			return err
		}
		c.Lock()
		c.noteProgress(int(n))
		on := c.patient()
		c.Unlock()
		if late && (whole || !on) {
			return err
		}
	}
}

// sendPiece writes so little of the first part that also a slow client takes it in time.
func sendPiece(nc net.Conn, bufs *net.Buffers) (int64, error) {
	first := (*bufs)[0]
	n, err := nc.Write(first[:min(len(first), sendNowMax)])
	if (*bufs)[0] = first[n:]; n == len(first) {
		*bufs = (*bufs)[1:]
	}
	return int64(n), err
}
