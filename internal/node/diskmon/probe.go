package diskmon

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"trine/internal/journal/vfs"
)

const (
	// probeName is the file in the data directory that probes write. Nothing reads it.
	probeName = "probe"
	// probeBytes is the size of that file. Probes overwrite it in place, which needs no free space.
	probeBytes = 4 << 10
	// spaceBytes is how much a disk must accept so that it does not count as full.
	spaceBytes = 64 << 10
)

// Probe starts a probe unless one is pending. It does not wait for the result.
func (m *Monitor) Probe() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requestProbe()
}

// requestProbe is Probe for a caller that holds mu.
func (m *Monitor) requestProbe() {
	if !m.probing {
		m.probing = true
		m.probe <- struct{}{}
	}
}

// Run probes the disk once, and then on request until stop is closed. It returns an error if a probe
// fails for a reason other than lack of space.
func (m *Monitor) Run(stop <-chan struct{}) error {
	p := prober{fs: m.FS(), name: path.Join(m.dir, probeName), block: make([]byte, probeBytes)}
	defer p.close()
	if m.readsKernel {
		device, process := openKernelCounters(m.dir)
		defer device.close()
		defer process.close()
		m.work.setCounters(device.read, process.read)
	}
	m.Probe()
	for {
		select {
		case <-stop:
			return nil
		case <-m.probe:
		}
		m.mu.Lock()
		checkSpace, unloaded := m.noSpace, m.wantsUnloaded
		m.noSpace, m.wantsUnloaded = false, false
		m.mu.Unlock()
		err := p.probe(checkSpace)
		if err == nil && unloaded {
			err = m.measureUnloaded(&p)
		}
		if err != nil && !vfs.Full(err) {
			return fmt.Errorf("probe the disk of %q: %w", m.dir, err)
		}
		m.mu.Lock()
		m.probing, m.full = false, err != nil
		m.noSpace = m.noSpace || m.full
		m.mu.Unlock()
	}
}

// prober owns the probe file.
type prober struct {
	fs    vfs.FS
	name  string
	file  vfs.File // nil until it could be opened
	block []byte
	count uint64
}

// probe writes and flushes one block. With checkSpace, it also tests whether the file can grow.
func (p *prober) probe(checkSpace bool) error {
	if err := p.open(); err != nil {
		return err
	}
	p.count++
	binary.BigEndian.PutUint64(p.block, p.count) // some file systems skip a write that changes nothing
	_, refused := p.file.WriteAt(p.block, 0)
	if refused == nil && checkSpace {
		_, refused = p.file.WriteAt(make([]byte, spaceBytes), probeBytes)
		if err := p.file.Truncate(probeBytes); err != nil {
			return err
		}
	}
	if refused != nil && !vfs.Full(refused) {
		return refused
	}
	if err := p.file.Sync(); err != nil {
		return err
	}
	return refused
}

func (p *prober) open() error {
	if p.file != nil {
		return nil
	}
	file, err := p.fs.Open(p.name) // Create would give up the block that an earlier run allocated
	if errors.Is(err, fs.ErrNotExist) {
		file, err = p.fs.Create(p.name)
	}
	p.file = file
	return err
}

func (p *prober) close() {
	if p.file != nil {
		_ = p.file.Close() // it contains no data
	}
}
