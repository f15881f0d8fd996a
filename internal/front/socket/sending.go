package socket

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"time"

	"trine/internal/util/uptime"
)

var errUntaken = errors.New("write timed out: the client is not reading from the connection")

// looks is how often it is seen within TakeMax whether a client took something: a write that waits is told
// only once much is free.
const looks = 6

// patient gives the client time to take the next part of what is sent; false: the connection is ending,
// and has its time. Lock held.
func (c *socket) patient() bool {
	if c.ending {
		return false
	}
	d := c.s.o.TakeMax
	if _, whole := c.nc.(*tls.Conn); !whole {
		d /= looks
		if d == 0 {
			d = c.s.o.stallInterval // checkStall must see the progress of a long write
		}
	}
	if d > 0 {
		_ = c.nc.SetWriteDeadline(time.Now().Add(d))
	}
	return true
}

// send writes all parts, however slowly the client takes them.
func (c *socket) send(parts [][]byte) error {
	_, whole := c.nc.(*tls.Conn) // it can write nothing more once a write of it was late
	most := c.s.o.TakeMax
	var took time.Time // something, as far as is known
	for bufs := net.Buffers(parts); ; {
		var n int64
		var err error
		began := uptime.Now()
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
		switch {
		case !late:
		case !on:
			return err
		case took.IsZero():
			took = uptime.Now()
		case n > 0:
			took = began
		}
		if late && (whole || most > 0 && uptime.Since(took) >= most) {
			return errUntaken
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
