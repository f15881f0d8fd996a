package node

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"path"
	"sync/atomic"

	"trine/internal/core"
	"trine/internal/core/clustertime"
	"trine/internal/journal"
	"trine/internal/journal/vfs"
	"trine/internal/util/uptime"
)

const (
	// clockFile contains a clustertime.Saved, followed by its checksum.
	clockFile    = "clock"
	clockFileMax = 4096

	// earliestTime is the beginning of 2020. Machines without a battery boot with earlier dates.
	earliestTime core.Stamp = 1_577_836_800_000
)

// clocks are the machine's clocks, and the cluster time that the control loop has published.
type clocks struct {
	machine *uptime.Clock
	cluster atomic.Pointer[core.Clock]
	unsaved chan *clustertime.Saved // has room for the latest state
}

var unknownClock = &core.Clock{Doubt: core.ClockUnknown}

// mono returns the monotonic time. It begins at one second, and continues while the machine is suspended.
func (n *Node) mono() core.Time { return n.clocks.machine.Read().Mono }

// machineNow reads the machine's clocks. Only the shard should see the system clock.
func (n *Node) machineNow() core.Now {
	now := n.clocks.machine.Read()
	if n.cfg.ClockOffset != nil {
		now.Wall += n.cfg.ClockOffset()
	}
	return now
}

// now returns the cluster time.
func (n *Node) now() core.Now {
	now := n.machineNow()
	if c := n.clocks.cluster.Load(); c != nil {
		return c.At(now)
	}
	now.Clock = unknownClock
	return now
}

// clockConfig returns what the previous process knew of the cluster time. A node can start without that.
func (n *Node) clockConfig() clustertime.Config {
	name := path.Join(n.cfg.Dir, clockFile)
	saved, err := readClock(n.cfg.FS, name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		n.log.Warn("failed to read the saved cluster time; using the system clocks", "file", name, "err", err)
	}
	boot, _ := n.cfg.FS.BootID() // the journal has reported any error
	return clustertime.Config{Saved: saved, Boot: boot, Origin: n.clocks.machine.Origin(), Earliest: earliestTime}
}

func readClock(files vfs.FS, name string) (clustertime.Saved, error) {
	b, err := vfs.ReadFile(files, name, clockFileMax)
	if err != nil {
		return clustertime.Saved{}, err
	}
	end := len(b) - crc32.Size
	if end < 0 || crc32.Checksum(b[:end], journal.Castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return clustertime.Saved{}, errors.New("checksum mismatch")
	}
	return clustertime.Decode(b[:end])
}

// saveLater replaces the state that waits to be stored. Only the control loop calls it.
func (c *clocks) saveLater(s *clustertime.Saved) {
	select {
	case <-c.unsaved:
	default:
	}
	c.unsaved <- s
}

// saveClock stores the cluster time until the node stops. After a failure, the next periodic state replaces the lost one.
func (n *Node) saveClock() {
	for {
		select {
		case <-n.stop:
			return
		case s := <-n.clocks.unsaved:
			b := s.Encode()
			b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, journal.Castagnoli))
			err := vfs.WriteFile(n.cfg.FS, n.cfg.Dir, path.Join(n.cfg.Dir, clockFile), b)
			if err != nil {
				n.log.Warn("failed to save the cluster time", "err", err)
			}
		}
	}
}
