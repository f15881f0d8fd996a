package journal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"trine/internal/core"
	"trine/internal/journal/vfs"
)

// Two small files stand beside the log; each holds its content twice, at 0 and at
// 512, and is replaced as a whole.
//
//	disk   0 magic "TRDK", 4 format u32, 8 disk u64, 16 cluster u64, 24 node u32,
//	      28 the disk that it is now u64, 0: as at 8; 36 zero[24], 60 crc u32 of the 60 before
//	run    0 magic "TRRN", 4 version u32, 8 clean u8, 9 length u8, 10 boot id[48],
//	      58 owes u8, 59 zero, 60 crc u32 of the 60 before
//
// The format is the version of everything in the directory together. It is that of the cluster: a
// disk takes the next one before anything newer is written to it, so that an older program refuses it.
const (
	formatFirst = 1
	runVersion  = 1

	diskMagic = 0x5452444b // TRDK
	runMagic  = 0x5452524e // TRRN

	diskName = "disk"
	runName  = "run"
	lockName = vfs.LockName

	cardBytes = 64
	cardAgain = 512
	bootMax   = 48
)

// card closes 64 bytes with their CRC and doubles them.
func card(b []byte) []byte {
	binary.BigEndian.PutUint32(b[60:], crc32.Checksum(b[:60], Castagnoli))
	out := make([]byte, cardAgain+cardBytes)
	copy(out, b)
	copy(out[cardAgain:], b)
	return out
}

// readCard gives the good copy, and what is wrong with the other.
func (j *Journal) readCard(name string, magic uint32) (b []byte, err error) {
	full, err := vfs.ReadFile(j.fs, path.Join(j.dir, name), 4096)
	if err != nil {
		return nil, err
	}
	return j.cardAt(full, name, magic, 0)
}

// cardAt does so in what was read of a file, for the card that begins there.
func (j *Journal) cardAt(full []byte, name string, magic uint32, from int) (b []byte, err error) {
	for _, at := range []int{cardAgain + from, from} {
		bad := "file is truncated"
		if len(full) >= at+cardBytes {
			c := full[at : at+cardBytes]
			if binary.BigEndian.Uint32(c[60:]) == crc32.Checksum(c[:60], Castagnoli) &&
				binary.BigEndian.Uint32(c) == magic {
				b = c
				continue
			}
			bad = "checksum mismatch"
		}
		j.note(&Damage{path.Join(j.dir, name), int64(at), errors.New(bad)})
	}
	if b == nil {
		return nil, &Damage{path.Join(j.dir, name), int64(from), errors.New("both copies of the record are corrupt")}
	}
	return b, nil
}

// identify reads whose disk this is, or makes an empty directory a new disk.
func (j *Journal) identify() error {
	b, err := j.readCard(diskName, diskMagic)
	if errors.Is(err, fs.ErrNotExist) {
		for _, d := range []string{logDir, packDir, segmentDir} {
			if ns, _ := j.fs.List(path.Join(j.dir, d)); len(ns) > 0 {
				return fmt.Errorf("open journal %q: found data in %q, but the identity file %q is missing",
					j.dir, d, diskName)
			}
		}
		j.disk = j.opt.NewDiskID()
		core.Assert(j.disk != 0, "generated disk ID is zero")
		j.format.Store(formatFirst)
		if err := j.syncParent(); err != nil {
			return fmt.Errorf("create journal %q: %w", j.dir, err)
		}
		return j.writeDisk(formatFirst)
	}
	if err != nil {
		return fmt.Errorf("open journal %q: %w", j.dir, err)
	}
	be := binary.BigEndian
	if v := be.Uint32(b[4:]); v < formatFirst || v > core.ClusterVersion {
		return fmt.Errorf("open journal %q: unsupported format version %d (this release supports %d to %d); "+
			"use the release that wrote it, or a later one", j.dir, v, formatFirst, core.ClusterVersion)
	}
	j.format.Store(int32(be.Uint32(b[4:])))
	j.disk = core.DiskID(be.Uint64(b[8:]))
	j.report.Cluster = be.Uint64(b[16:])
	j.report.Node = core.NodeID(be.Uint32(b[24:]))
	j.alias = core.DiskID(be.Uint64(b[28:]))
	return nil
}

// syncParent flushes the data directory's entry in its parent. If this user may not read the parent, an
// administrator created the directory, and the flush is skipped. So the call bypasses guardFS, which would
// take the denial for a failed flush.
func (j *Journal) syncParent() error {
	err := j.fs.(guardFS).FS.SyncDir(path.Dir(j.dir))
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

func (j *Journal) writeDisk(format int) error {
	b := make([]byte, cardBytes)
	be := binary.BigEndian
	be.PutUint32(b, diskMagic)
	be.PutUint32(b[4:], uint32(format))
	be.PutUint64(b[8:], uint64(j.disk))
	be.PutUint64(b[16:], j.report.Cluster)
	be.PutUint32(b[24:], uint32(j.report.Node))
	be.PutUint64(b[28:], uint64(j.alias))
	if err := vfs.WriteFile(j.fs, j.dir, path.Join(j.dir, diskName), card(b)); err != nil {
		return fmt.Errorf("write identity of journal %q: %w", j.dir, err)
	}
	return nil
}

// Mark has the disk bear a version of the cluster, from when on it may have what that brought. One
// that it bears already, or an older one, costs nothing.
func (j *Journal) Mark(version int) error {
	if version <= int(j.format.Load()) {
		return nil
	}
	if version > core.ClusterVersion {
		return &core.Error{Op: "update data directory version", Name: j.dir, Kind: core.Invalid, Detail: fmt.Sprintf(
			"the cluster is at version %d, but this release supports up to %d; upgrade this node", version, core.ClusterVersion)}
	}
	j.cards.Lock()
	defer j.cards.Unlock()
	if version <= int(j.format.Load()) {
		return nil
	}
	err := j.writeDisk(version)
	if err == nil {
		j.format.Store(int32(version))
	}
	return err
}

// Bind writes, once, which node of which cluster the disk belongs to. To bind it
// again to the same is no error.
func (j *Journal) Bind(cluster uint64, node core.NodeID) error {
	j.cards.Lock()
	defer j.cards.Unlock()
	if j.report.Cluster == cluster && j.report.Node == node {
		return nil
	}
	if j.report.Cluster != 0 {
		return &core.Error{Op: "assign data directory to cluster", Name: j.dir, Kind: core.Exist, Detail: fmt.Sprintf(
			"the directory already belongs to node %d of cluster %x", j.report.Node, j.report.Cluster)}
	}
	j.report.Cluster, j.report.Node = cluster, node
	err := j.writeDisk(int(j.format.Load()))
	if err != nil {
		j.report.Cluster, j.report.Node = 0, 0
	}
	return err
}

// Rebind has the disk belong to another cluster than before: its nodes went on as that one.
func (j *Journal) Rebind(from, to uint64) error {
	j.cards.Lock()
	defer j.cards.Unlock()
	if j.report.Cluster == to {
		return nil
	}
	if j.report.Cluster != from {
		return &core.Error{Op: "assign data directory to cluster", Name: j.dir, Kind: core.Conflict, Detail: fmt.Sprintf(
			"the directory belongs to cluster %x, not to %x", j.report.Cluster, from)}
	}
	j.report.Cluster = to
	err := j.writeDisk(int(j.format.Load()))
	if err != nil {
		j.report.Cluster = from
	}
	return err
}

// readRun says how the last run ended.
func (j *Journal) readRun() error {
	boot, err := j.fs.BootID()
	if err != nil {
		return fmt.Errorf("open journal %q: read boot ID: %w", j.dir, err)
	}
	j.boot = boot[:min(len(boot), bootMax)]
	b, err := j.readCard(runName, runMagic)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil: // as if it had ended badly, with a power cut
		if d := (*Damage)(nil); !errors.As(err, &d) {
			return err
		}
		j.report.Owes, j.owedBefore = true, true
	case binary.BigEndian.Uint32(b[4:]) != runVersion:
		return fmt.Errorf("open journal %q: file %q has unsupported version %d (this release supports %d)",
			j.dir, runName, binary.BigEndian.Uint32(b[4:]), runVersion)
	default:
		j.report.Clean = b[8] == 1
		j.report.SameBoot = string(b[10:10+min(int(b[9]), bootMax)]) == j.boot
		j.owedBefore = b[58] == 1
		j.report.Owes = j.owedBefore || !j.report.Clean // a volume can lose its cache without a reboot
	}
	return nil
}

// mayBeTruncated reports whether a stream may have lost completed writes. Recovery must call it before it closes a segment.
// Only an open segment can have unflushed entries, but an earlier process that never registered may have closed it.
func (j *Journal) mayBeTruncated(s *stream) bool {
	return j.report.Owes && (s.open(false) != nil || j.owedBefore && s.road == core.FlushLazy)
}

func (j *Journal) writeRun(clean bool) error {
	b := make([]byte, cardBytes)
	binary.BigEndian.PutUint32(b, runMagic)
	binary.BigEndian.PutUint32(b[4:], runVersion)
	if clean {
		b[8] = 1
	}
	b[9] = byte(len(j.boot))
	copy(b[10:10+bootMax], j.boot)
	if j.report.Owes {
		b[58] = 1
	}
	if err := vfs.WriteFile(j.fs, j.dir, path.Join(j.dir, runName), j.runsCard(card(b))); err != nil {
		return fmt.Errorf("write run state of journal %q: %w", j.dir, err)
	}
	return nil
}

// Told takes that the cluster knows this run, and every unclean shutdown before it. Until then
// each Open reports one: a node may be killed before it could tell.
func (j *Journal) Told() error {
	j.cards.Lock()
	defer j.cards.Unlock()
	now := j.report.Runs.Now()
	if !j.report.Owes && now == 0 {
		return nil
	}
	if j.report.Owes = false; now != 0 {
		j.report.Runs = core.DiskRuns{Last: now}
	}
	return j.writeRun(false)
}
