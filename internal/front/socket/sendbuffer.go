package socket

import (
	"runtime"
	"syscall"
)

// The kernel's send buffers count toward a container's memory limit, and a client that stops reading fills its buffer.
// So only as many connections as fit into the budget get a full one. For the others, the kernel accepts little more
// than it can transmit, which costs more system calls, but does not reduce the TCP window.
const (
	fullSendBufferBytes = 4 << 20 // the default maximum of net.ipv4.tcp_wmem
	kernelUnsentMax     = 128 << 10

	tcpNotsentLowat = 25 // Linux's socket option TCP_NOTSENT_LOWAT
)

type sendBuffer uint8

const (
	sendBufferUndecided sendBuffer = iota
	sendBufferFull
	sendBufferLimited
)

// chooseSendBuffer decides on the limit before a connection could exceed it. Call it with the lock held.
func (c *socket) chooseSendBuffer() {
	if c.sendBuffer != sendBufferUndecided || c.sent+uint64(c.writing) <= kernelUnsentMax {
		return
	}
	b := c.s.o.Budget
	c.sendBuffer = sendBufferFull
	count := b.fullSendBuffers.Add(1)
	if count*fullSendBufferBytes <= b.Max() {
		return
	}
	c.releaseSendBuffer()
	conn, ok := withoutTLS(c.nc).(syscall.Conn)
	if !ok || runtime.GOOS != "linux" {
		return
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // the connection also works without the option
		_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpNotsentLowat, kernelUnsentMax)
	})
}

// releaseSendBuffer lets another connection have a full buffer. Call it with the lock held.
func (c *socket) releaseSendBuffer() {
	if c.sendBuffer == sendBufferFull {
		c.s.o.Budget.fullSendBuffers.Add(-1)
	}
	c.sendBuffer = sendBufferLimited
}
