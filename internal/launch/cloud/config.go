package cloud

import "time"

// Config describes the machines of a Rig.
type Config struct {
	Nodes      int
	Limits     Limits // of each volume
	VolumeSize int64
	FileSystem string // ext4 or xfs
	Memory     int    // bytes for each node, including its page cache
	RoundTrip  time.Duration
	PeerPorts  string // TCP ports between nodes, such as "7400,6000:6500"
	Degradable bool   // allows [Rig.Degrade]; each node is then scheduled as one group, and the MTU is that of Ethernet
}

// DefaultConfig returns a configuration that resembles gp3 volumes of AWS in three zones. The caller sets the number of
// nodes and their ports.
func DefaultConfig() Config {
	return Config{
		Limits: Limits{BytesPerSecond: 125 << 20, IOPS: 3000, WriteLatency: 1500 * time.Microsecond,
			ReadLatency: 700 * time.Microsecond, Burst: 50 * time.Millisecond},
		VolumeSize: 64 << 30, FileSystem: "ext4", Memory: 2 << 30, RoundTrip: time.Millisecond,
	}
}

// Degradation describes what is slow on a machine. A field that is zero has no effect.
type Degradation struct {
	BytesPerSecond float64       // of the volume
	WriteLatency   time.Duration // of the volume
	PacketLoss     float64       // the fraction that is dropped in each direction
	LinkBits       float64       // per second in each direction
	Cores          float64       // the CPU quota; at least 0.01
}

// Usage is the work that a volume has done.
type Usage struct{ BytesWritten, BytesRead, Writes, Reads, Flushes float64 }

// Since returns the work that was done after an earlier reading.
func (u Usage) Since(earlier Usage) Usage {
	return Usage{u.BytesWritten - earlier.BytesWritten, u.BytesRead - earlier.BytesRead, u.Writes - earlier.Writes,
		u.Reads - earlier.Reads, u.Flushes - earlier.Flushes}
}

// Operations returns the number of reads and writes, which count toward the limit on IOPS.
func (u Usage) Operations() float64 { return u.Reads + u.Writes }
