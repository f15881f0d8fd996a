package netns

import (
	"bytes"
	"fmt"
	"os"
	"sync/atomic"
	"time"
)

const (
	delayDevice = "delay0"
	// A frame on the tap device consists of a virtio header, an Ethernet header and an IPv4 packet.
	sourceOffset, destinationOffset = 10 + 14 + 12, 10 + 14 + 16
	maxFrame                        = 1<<16 + 100
	maxDelayedFrames                = 1 << 14 // per path; more are dropped
)

// delayLine reads frames from a tap device and writes them back later. It replaces netem, which some kernels lack.
type delayLine struct {
	tap    *os.File
	delays atomic.Pointer[map[Path]time.Duration]
}

type delayedFrame struct {
	due  time.Time
	data []byte
}

func (n *Network) newDelayLine() (*delayLine, error) {
	l := &delayLine{}
	err := within(n.bridge, func() (err error) {
		l.tap, err = openTap(delayDevice)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := run(n.bridge, nil, "ip", fmt.Sprintf("link set %s mtu %d txqueuelen %d up", delayDevice, n.mtu, maxDelayedFrames)); err != nil {
		l.close()
		return nil, err
	}
	l.setDelays(nil)
	go l.receive() // ends when the device is closed
	return l, nil
}

func (l *delayLine) setDelays(delays map[Path]time.Duration) { l.delays.Store(&delays) }

func (l *delayLine) close() { l.tap.Close() }

// receive sorts frames into one queue for each path, so that a long delay does not extend a short one.
func (l *delayLine) receive() {
	queues := map[Path]chan delayedFrame{}
	buffer := make([]byte, maxFrame)
	for {
		size, err := l.tap.Read(buffer)
		if err != nil {
			for _, queue := range queues {
				close(queue)
			}
			return
		}
		if size < destinationOffset+4 || buffer[sourceOffset-12]>>4 != 4 {
			continue // the device's own IPv6 traffic
		}
		path := Path{int(buffer[sourceOffset+3]) % callerOctet, int(buffer[destinationOffset+3]) % callerOctet}
		if queues[path] == nil {
			queues[path] = make(chan delayedFrame, maxDelayedFrames)
			go l.send(queues[path]) // ends when the queue is closed
		}
		select {
		case queues[path] <- delayedFrame{time.Now().Add((*l.delays.Load())[path]), bytes.Clone(buffer[:size])}:
		default:
		}
	}
}

func (l *delayLine) send(queue <-chan delayedFrame) {
	for frame := range queue {
		sleepUntil(frame.due)
		_, _ = l.tap.Write(frame.data) // a failed write is a lost packet
	}
}
