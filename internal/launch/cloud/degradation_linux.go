package cloud

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

const (
	faultTable = "ip slow"
	// The traffic classes of the packets that a degraded node sends and receives.
	sentClass, receivedClass = "1:1", "1:2"

	linkQueueBytes = 256 << 10 // 0.2 s at 10 Mbit/s
	unlimitedLink  = 100e9     // bits per second
)

// faultRules classifies the packets of one node, and drops a share of them. Its arguments are the table, the match for
// the node's sockets, the two classes, and the packets to drop per million.
//
// A connection's mark has a bit for each end that belongs to the node, so 3 is a connection within the machine. Packets
// are dropped on input, because TCP would be notified of a drop on output.
const faultRules = `add table %[1]s; flush table %[1]s; table %[1]s {
	chain output {
		type filter hook output priority 0
		%[2]s ct direction original ct mark set ct mark or 1
		%[2]s ct direction reply ct mark set ct mark or 2
		ct mark { 1, 2 } meta priority set %[4]s
		ct mark { 1, 2 } %[2]s meta priority set %[3]s
	}
	chain input {
		type filter hook input priority -1
		ct mark { 1, 2 } numgen random mod 1000000 < %[5]d drop
	}
}`

// prepareFaults sets the MTU of Ethernet. With the 64 KiB of the loopback device, TCP's smallest window would fill a slow link.
func (r *Rig) prepareFaults() error {
	r.onClose(func() (err error) {
		if r.filtered {
			err = run("nft", "delete table "+faultTable)
		}
		if r.shaped {
			err = errors.Join(err, runLine("tc", "qdisc delete dev lo root"))
		}
		return errors.Join(err, runLine("ip", "link set lo mtu 65536"))
	})
	return runLine("ip", "link set lo mtu 1500")
}

// Degrade slows down a node's machine, and replaces its earlier degradation. The zero value restores the machine.
// It requires [Config.Degradable], and only one node of a Rig can be degraded.
func (r *Rig) Degrade(node int, d Degradation) error {
	if !r.config.Degradable {
		return errors.New("failed to degrade a machine: Config.Degradable is not set")
	}
	volume := r.volumes[node-1]
	volume.bytesPerSecond.Store(int64(d.BytesPerSecond))
	volume.writeLatency.Store(int64(d.WriteLatency))
	return errors.Join(r.groups[node-1].LimitCPU(d.Cores), r.limitLink(d.LinkBits), r.filterPackets(node, d))
}

func (r *Rig) filterPackets(node int, d Degradation) error {
	if !r.filtered && d.PacketLoss == 0 && d.LinkBits == 0 {
		return nil
	}
	rules := fmt.Sprintf(faultRules, faultTable, r.groups[node-1].SocketMatch(), sentClass, receivedClass, int(d.PacketLoss*1e6))
	if err := run("nft", rules); err != nil {
		return fmt.Errorf("filter packets (the kernel needs the nftables modules socket, ct and numgen): %w", err)
	}
	r.filtered = true
	return nil
}

// limitLink sets the rate of both traffic classes. Packets without a class bypass the queues.
func (r *Rig) limitLink(bits float64) error {
	if !r.shaped && bits == 0 {
		return nil
	}
	if !r.shaped {
		if err := runLine("tc", "qdisc add dev lo root handle 1: htb direct_qlen 10000"); err != nil {
			return fmt.Errorf("limit a link (the kernel needs CONFIG_NET_SCH_HTB): %w", err)
		}
		r.shaped = true
	}
	for _, class := range []string{sentClass, receivedClass} {
		rate := fmt.Sprintf("class replace dev lo parent 1: classid %s htb rate %.0fbit quantum 1500", class, cmp.Or(bits, unlimitedLink))
		queue := fmt.Sprintf("qdisc replace dev lo parent %s handle 1%s: bfifo limit %d", class, class[2:], linkQueueBytes)
		if err := errors.Join(runLine("tc", rate), runLine("tc", queue)); err != nil {
			return err
		}
	}
	return nil
}

func runLine(tool, args string) error { return run(tool, strings.Fields(args)...) }
