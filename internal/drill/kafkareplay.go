package drill

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	replayOneIn = 10
	replayLate  = 2 * time.Second // at most; half come within a hundredth of that, amid the next transaction
)

// replayer sends some Produce and EndTxn requests of its clients a second time: later, on a connection of its own, as
// if a retry had overtaken them. Requests of transaction version 1 are left alone, since no broker can tell those from
// the next transaction's.
type replayer struct {
	ctx         context.Context // ends what is under way
	dialTimeout time.Duration   // 0: requestMax
	running     sync.WaitGroup
	answered    atomic.Int64
}

// dial is a client's dialer.
func (r *replayer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{Timeout: cmp.Or(r.dialTimeout, requestMax)}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return &replayed{c, r}, nil
}

// replayed is a connection whose client writes one request at a time.
type replayed struct {
	net.Conn
	by *replayer
}

// Write is net.Conn's.
func (c *replayed) Write(b []byte) (int, error) {
	if replayable(b) && rand.IntN(replayOneIn) == 0 && c.by.ctx.Err() == nil {
		late, request := rand.N(replayLate), bytes.Clone(b)
		if rand.IntN(2) == 0 {
			late /= 100
		}
		c.by.running.Go(func() { c.by.send(c.RemoteAddr().String(), request, late) })
	}
	return c.Conn.Write(b)
}

func replayable(b []byte) bool {
	if len(b) < 8 || int(binary.BigEndian.Uint32(b)) != len(b)-4 {
		return false
	}
	key, version := kmsg.Key(binary.BigEndian.Uint16(b[4:])), binary.BigEndian.Uint16(b[6:])
	return key == kmsg.Produce && version >= 12 || key == kmsg.EndTxn && version >= 5
}

// send sends a request after a time, if its node is there. What it answers does not matter: the readers judge.
func (r *replayer) send(address string, request []byte, late time.Duration) {
	sleep(r.ctx, late)
	ctx, cancel := context.WithTimeout(r.ctx, txnEndMax)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { c.Close() })
	if _, err := c.Write(request); err != nil {
		return
	}
	if _, err := io.ReadFull(c, make([]byte, 4)); err == nil {
		r.answered.Add(1)
	}
}
