package monitor

import (
	"context"
	"fmt"
	"time"

	"trine/internal/core"
	"trine/internal/util/english"
)

// TierSizes describes where the records of a tiered stream or topic are. Uploaded records stay on disk for the local
// retention, so the local and the remote size overlap.
type TierSizes struct {
	LocalBytes      int64 `json:"local_bytes"`       // on the leaders' disks
	RemoteBytes     int64 `json:"remote_bytes"`      // in the bucket
	RemoteOnlyBytes int64 `json:"remote_only_bytes"` // can be read only from the bucket
	UploadLagBytes  int64 `json:"upload_lag_bytes"`  // not uploaded yet
}

// Add adds the sizes of another stream.
func (s *TierSizes) Add(o TierSizes) {
	s.LocalBytes, s.RemoteBytes = s.LocalBytes+o.LocalBytes, s.RemoteBytes+o.RemoteBytes
	s.RemoteOnlyBytes, s.UploadLagBytes = s.RemoteOnlyBytes+o.RemoteOnlyBytes, s.UploadLagBytes+o.UploadLagBytes
}

// String returns the sizes as commands print them.
func (s TierSizes) String() string {
	return fmt.Sprintf("%s local, %s remote (%s only in the bucket), upload lag %s", english.Bytes(s.LocalBytes),
		english.Bytes(s.RemoteBytes), english.Bytes(s.RemoteOnlyBytes), english.Bytes(s.UploadLagBytes))
}

// Tier is what the leader of a tiered stream reports.
type Tier struct {
	TierSizes
	First      core.Offset `json:"first_offset"`
	FirstLocal core.Offset `json:"first_local_offset"` // the leader reads earlier offsets from the bucket
	// Released is the offset below which all replicas do so. It is less than FirstLocal if the leader was rebuilt.
	Released core.Offset `json:"released_offset"`
}

// TierOf returns nil if a stream does not use tiered storage.
func TierOf(f *core.Figures) *Tier {
	if f.Tier == nil {
		return nil
	}
	t := &Tier{TierSizes: TierSizes{LocalBytes: f.Bytes}, First: f.Start, FirstLocal: f.Tier.LocalStart}
	if m := f.Tier.Manifest; m != nil {
		t.RemoteBytes, t.RemoteOnlyBytes, t.Released = m.BytesBelow(m.End), m.BytesBelow(t.FirstLocal), m.Local
	}
	if f.Tier.Stream.Keep.Tier.Upload {
		t.UploadLagBytes = f.Tier.PendingBytes
	}
	return t
}

// Tiers returns the recent reports on all tiered streams whose leaders have answered. The values are shared.
func (s *Survey) Tiers(ctx context.Context) (map[core.StreamID]*Tier, error) {
	all, _, err := s.figures.Get(ctx)
	if err != nil {
		return nil, err
	}
	return all.tiers, nil
}

// OldestTransactions returns the transaction at the last stable offset of each stream that has one. The map is shared.
func (s *Survey) OldestTransactions(ctx context.Context) (map[core.StreamID]Blocker, error) {
	l, _, err := s.transactions.Get(ctx)
	if err != nil {
		return nil, err
	}
	return l.oldest, nil
}

// The shortest and the longest period over which the growth of the disk's usage is measured.
const (
	diskTrendMin = 30 * time.Second
	diskTrendMax = 5 * time.Minute
)

// MinFreeBytes is the free space below which a disk counts as full, and rejects new messages.
const MinFreeBytes = 96 << 20

// DiskFullIn extrapolates the free space of this node's disk from the samples of the given recent period. It returns 0
// if the period is too short, the free space has not decreased, or the disk is already full.
func (s *Survey) DiskFullIn(period time.Duration) time.Duration {
	r := s.recorder.Load()
	if r == nil || period < diskTrendMin {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	first, last, seconds := r.freeSpace.Window(min(period, diskTrendMax))
	if seconds < diskTrendMin.Seconds() || last <= MinFreeBytes || last >= first {
		return 0
	}
	const yearSeconds = 365 * 24 * 3600 // also prevents an overflow
	if left := seconds * float64(last-MinFreeBytes) / float64(first-last); left < yearSeconds {
		return time.Duration(left * float64(time.Second))
	}
	return 0
}
