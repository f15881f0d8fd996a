package socket

import (
	"math"

	"trine/internal/core"
	"trine/internal/util/memory"
)

// The functions in this file must be called with the Wire's lock held.

// Allowance returns how many unsent bytes a connection should have at most. See core.Allowance.
func Allowance(w Wire) int {
	c, ok := w.(*socket)
	if !ok {
		return math.MaxInt
	}
	account := c.Account()
	others, limit := int(account.Used(memory.Responses))-unsent(w), account.Limit(memory.Responses)
	recent := int(c.sent-c.rates.sent+c.rates.lastSent) / 2 // the rates cover up to two periods
	return core.Allowance(others, limit, recent)
}

// ResponseAllowance returns how much to read for the response to one request. The client has usually received the
// previous response, so the kernel's buffer is empty.
func ResponseAllowance(w Wire) int { return max(Allowance(w), kernelUnsentMax) }

// Backlogged reports whether a connection's next request for messages should wait for Conn.Drained.
func Backlogged(w Wire) bool { return unsent(w) > 0 && (AllowanceUsed(w) || ResponsesExhausted(w)) }

// AllowanceUsed reports whether the unsent output has reached the Allowance.
func AllowanceUsed(w Wire) bool {
	n := unsent(w)
	return n >= core.AllowanceMin && n >= Allowance(w)
}

// ResponsesExhausted reports whether the node has almost no memory left for unsent output.
func ResponsesExhausted(w Wire) bool {
	account := Account(w)
	return account.Available(memory.Responses) < account.Limit(memory.Responses)/8
}

func unsent(w Wire) int {
	if c, ok := w.(*socket); ok {
		return c.out.Len() + c.writing
	}
	return w.Out().Len()
}

// batchBytes is the usual size of the buffers in which messages are read from the disk.
const batchBytes = 256 << 10

// ShareBody adds a part of a stored message to the output. It is like Output.Share, but copies a small part if the
// connection has a small Allowance, because a shared part keeps its whole batch in memory.
func ShareBody(w Wire, b []byte) {
	if o := w.Out(); o.Len()+len(b) < batchBytes && Allowance(w) < batchBytes {
		o.B = append(o.B, b...)
	} else {
		o.Share(b)
	}
}

// Written returns the Output.Position up to which the kernel has accepted the output. It is exact in Conn.Drained and
// Conn.Closed.
func Written(w Wire) uint64 {
	if c, ok := w.(*socket); ok {
		return c.sent
	}
	return w.Out().taken
}
