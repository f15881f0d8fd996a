package cloud

import (
	"encoding/binary"
	"fmt"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The protocol of netfilter queues, from linux/netfilter/nfnetlink_queue.h.
const (
	messagePacket       = unix.NFNL_SUBSYS_QUEUE << 8
	messageConfig       = messagePacket | 2
	messageBatchVerdict = messagePacket | 3

	attributePacketHeader, attributeVerdict = 1, 2

	configCommand, configParameters, configMaxLength, configMask, configFlags = 1, 2, 3, 4, 5

	commandBind   = 1
	copyMetadata  = 1
	flagGSO       = 4 // do not split large segments
	verdictAccept = 1

	netfilterHeaderSize = 4
	maxQueuedPackets    = 1 << 16
)

// queueRule returns the iptables rule that sends the packets between nodes to queue 0.
func queueRule(ports string) []string {
	return []string{"INPUT", "-i", "lo", "-p", "tcp", "-m", "multiport", "--ports", ports, "-j", "NFQUEUE"}
}

// delayPackets holds each packet of queue 0 for a fixed time.
func delayPackets(delay time.Duration, state *sharedState) error {
	fd, err := bindQueue()
	if err != nil {
		return fmt.Errorf("bind a netfilter queue (the kernel needs CONFIG_NETFILTER_NETLINK_QUEUE): %w", err)
	}
	state.ready.Store(true)
	var packets schedule[uint32]
	started, buffer := time.Now(), make([]byte, 4096)
	for {
		var last uint32
		var due bool
		state.recordLateness(packets.release(time.Since(started), func(id uint32) { last, due = id, true }))
		if due { // the verdict also applies to all earlier packets
			verdict := queueMessage(messageBatchVerdict, 0, attribute(attributeVerdict, bigEndian(verdictAccept, last)))
			if _, errno := transfer(unix.SYS_WRITE, fd, verdict); errno != 0 {
				return fmt.Errorf("release packets: %w", errno)
			}
		}
		if !waitReadable(fd, packets.timeout(time.Since(started))) {
			continue
		}
		size, errno := transfer(unix.SYS_READ, fd, buffer)
		if errno == unix.EAGAIN || errno == unix.EINTR {
			continue
		} else if errno != 0 {
			return fmt.Errorf("receive a packet: %w", errno)
		}
		if id, ok := packetID(buffer[:size]); ok && state.limited.Load() {
			packets.add(time.Since(started)+delay, id)
		} else if ok {
			packets.add(time.Since(started), id)
		}
	}
}

// bindQueue returns a nonblocking socket that receives the metadata of the packets in queue 0.
func bindQueue() (int, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW, unix.NETLINK_NETFILTER)
	if err != nil {
		return 0, err
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 64<<20); err != nil {
		return 0, err
	}
	request := queueMessage(messageConfig, unix.NLM_F_ACK,
		attribute(configCommand, []byte{commandBind, 0, 0, 0}),
		attribute(configParameters, append(bigEndian(0), copyMetadata)),
		attribute(configMaxLength, bigEndian(maxQueuedPackets)),
		attribute(configMask, bigEndian(flagGSO)), attribute(configFlags, bigEndian(flagGSO)))
	if _, err := unix.Write(fd, request); err != nil {
		return 0, err
	}
	response := make([]byte, 4096)
	if _, err := unix.Read(fd, response); err != nil {
		return 0, err
	}
	if code := int32(binary.NativeEndian.Uint32(response[unix.NLMSG_HDRLEN:])); code != 0 {
		return 0, syscall.Errno(-code)
	}
	return fd, unix.SetNonblock(fd, true)
}

// packetID returns the ID in a message about a packet. The kernel puts the attribute that contains it first.
func packetID(message []byte) (id uint32, ok bool) {
	const first = unix.NLMSG_HDRLEN + netfilterHeaderSize
	if len(message) < first+unix.NLA_HDRLEN+4 || binary.NativeEndian.Uint16(message[4:]) != messagePacket ||
		binary.NativeEndian.Uint16(message[first+2:]) != attributePacketHeader {
		return 0, false
	}
	return binary.BigEndian.Uint32(message[first+unix.NLA_HDRLEN:]), true
}

// queueMessage encodes a netlink request for queue 0.
func queueMessage(kind, flags uint16, attributes ...[]byte) []byte {
	message := append(make([]byte, unix.NLMSG_HDRLEN+netfilterHeaderSize), slices.Concat(attributes...)...)
	binary.NativeEndian.PutUint32(message, uint32(len(message)))
	binary.NativeEndian.PutUint16(message[4:], kind)
	binary.NativeEndian.PutUint16(message[6:], unix.NLM_F_REQUEST|flags)
	return message
}

func attribute(kind uint16, value []byte) []byte {
	encoded := make([]byte, unix.NLA_HDRLEN+(len(value)+3)&^3)
	binary.NativeEndian.PutUint16(encoded, uint16(unix.NLA_HDRLEN+len(value)))
	binary.NativeEndian.PutUint16(encoded[2:], kind)
	copy(encoded[unix.NLA_HDRLEN:], value)
	return encoded
}

func bigEndian(values ...uint32) (encoded []byte) {
	for _, v := range values {
		encoded = binary.BigEndian.AppendUint32(encoded, v)
	}
	return encoded
}
