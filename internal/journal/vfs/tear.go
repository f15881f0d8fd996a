package vfs

import "slices"

// blockBytes is the unit in which a file system allocates space.
const blockBytes = 4096

// Tear describes what a power failure does to unflushed writes.
type Tear struct {
	Seed        uint64
	KeptPercent int    // of the written units, truncations and directory entries
	UnitBytes   int64  // what the disk writes atomically
	KeepSize    bool   // a file has grown even if the data is lost
	Stale       []byte // the former contents of new blocks, repeated from the start of the file; zeros if empty
	SameBoot    bool   // only the volume has failed
}

// Torn is like Crashed, for the given kind of failure. Each unit of a file has contents that it once had in the cache.
func (m *MemFS) Torn(t Tear) *MemFS {
	n := m.crashed(t.Seed, t.KeptPercent, t.apply)
	if t.SameBoot {
		n.boot = m.boot
	}
	return n
}

// apply returns a file after the failure.
func (t Tear) apply(file *memNode, kept func() bool) *memNode {
	cache, written := file.undo()
	disk := slices.Clone(cache)
	if file.diverged {
		disk = slices.Clone(file.stored)
	}
	for i, op := range file.ops {
		if op.written == 0 {
			cache = resized(cache, op.pos)
			if kept() {
				disk = resized(disk, op.pos)
			}
			continue
		}
		size := max(int64(len(cache)), op.pos+op.written)
		cache = resized(cache, size)
		copy(cache[op.pos:], written[i])
		for at := op.pos - op.pos%t.UnitBytes; at < op.pos+op.written; at += t.UnitBytes {
			if kept() {
				end := min(at+t.UnitBytes, size)
				disk = t.grow(disk, end)
				copy(disk[at:], cache[at:end])
			}
		}
	}
	if t.KeepSize {
		disk = t.grow(disk, int64(len(cache)))
	}
	return &memNode{data: disk}
}

// grow extends a file to at least the given size.
func (t Tear) grow(file []byte, size int64) []byte {
	allocated := (len(file) + blockBytes - 1) / blockBytes * blockBytes
	file = resized(file, max(int64(len(file)), size))
	for at := allocated; at < len(file) && len(t.Stale) > 0; {
		at += copy(file[at:], t.Stale[at%len(t.Stale):])
	}
	return file
}
