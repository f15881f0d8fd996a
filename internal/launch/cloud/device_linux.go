package cloud

import (
	"cmp"
	"fmt"
	"os"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

const (
	maxOperation = 256 << 10 // bytes; the kernel splits larger requests
	queueDepth   = 64
	bufferSize   = maxOperation + blockSize // leaves room for FUSE's headers
)

// device is a FUSE file system that consists of one file. It performs each operation at once, and computes when the
// reply is due.
type device struct {
	fuse.RawFileSystem
	size     int64
	contents store
	limits   Limits // of the healthy volume
	throttle throttle
	state    *sharedState
	started  time.Time
	due      time.Duration // of the reply to the current request
}

// serveDevice mounts the backing file and serves it until it is unmounted. It uses go-fuse's ProtocolServer, because
// the library's own loop would need a sleeping thread for each delayed reply.
func serveDevice(spec emulatorSpec, state *sharedState) error {
	fd, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("open /dev/fuse: %w", err)
	}
	if err := os.WriteFile(spec.BackingFile, nil, 0o600); err != nil {
		return err
	}
	options := fmt.Sprintf("fd=%d,rootmode=%o,user_id=0,group_id=0,max_read=%d", fd, unix.S_IFREG, maxOperation)
	if err := unix.Mount("volume", spec.BackingFile, "fuse", 0, options); err != nil {
		return fmt.Errorf("mount FUSE at %s: %w", spec.BackingFile, err)
	}
	d := &device{RawFileSystem: fuse.NewDefaultRawFileSystem(), size: spec.VolumeSize, contents: store{},
		limits: spec.Limits, throttle: throttle{Limits: spec.Limits}, state: state, started: time.Now()}
	state.ready.Store(true)
	return d.serve(fd)
}

func (d *device) serve(fd int) error {
	server := fuse.NewProtocolServer(d, &fuse.MountOptions{MaxWrite: maxOperation, MaxBackground: 8 * queueDepth,
		ExtraCapabilities: fuse.CAP_ASYNC_DIO, DisabledCapabilities: fuse.CAP_PASSTHROUGH | fuse.CAP_ALLOW_IDMAP})
	var replies schedule[[]byte]
	var free [][]byte
	send := func(reply []byte) {
		_, _ = transfer(unix.SYS_WRITE, fd, reply) // fails only if the kernel has abandoned the request
		free = append(free, reply[:bufferSize])
	}
	request := make([]byte, bufferSize)
	for {
		d.state.recordLateness(replies.release(d.now(), send))
		if !waitReadable(fd, replies.timeout(d.now())) {
			continue
		}
		size, errno := transfer(unix.SYS_READ, fd, request)
		switch errno {
		case 0:
		case unix.EAGAIN, unix.EINTR, unix.ENOENT:
			continue
		case unix.ENODEV:
			return nil
		default:
			return fmt.Errorf("read a FUSE request: %w", errno)
		}
		if len(free) == 0 {
			free = append(free, make([]byte, bufferSize))
		}
		reply := free[len(free)-1]
		d.due = d.now()
		size, status := server.HandleRequest([][]byte{request[:size]}, [][]byte{reply})
		if !status.Ok() {
			return fmt.Errorf("handle a FUSE request: %v", status)
		}
		if size > 0 {
			free = free[:len(free)-1]
			replies.add(d.due, reply[:size])
		}
	}
}

func (d *device) now() time.Duration { return time.Since(d.started) }

// delay postpones the reply to the current request, if the limits apply.
func (d *device) delay(size int, write bool) {
	if d.state.limited.Load() {
		d.throttle.BytesPerSecond = cmp.Or(float64(d.state.bytesPerSecond.Load()), d.limits.BytesPerSecond)
		d.throttle.WriteLatency = cmp.Or(time.Duration(d.state.writeLatency.Load()), d.limits.WriteLatency)
		d.due = d.throttle.admit(d.due, size, write)
	}
}

func (d *device) GetAttr(_ <-chan struct{}, _ *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	out.Attr = fuse.Attr{Ino: fuse.FUSE_ROOT_ID, Size: uint64(d.size), Mode: unix.S_IFREG | 0o600, Nlink: 1}
	out.SetTimeout(24 * time.Hour)
	return fuse.OK
}

func (d *device) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_DIRECT_IO
	return fuse.OK
}

func (d *device) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	if in.Offset%blockSize != 0 || len(buffer)%blockSize != 0 {
		return nil, fuse.EINVAL
	}
	d.delay(len(buffer), false)
	d.contents.read(in.Offset, buffer)
	d.state.reads.Add(1)
	d.state.bytesRead.Add(int64(len(buffer)))
	return fuse.ReadResultData(buffer), fuse.OK
}

func (d *device) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if in.Offset%blockSize != 0 || len(data)%blockSize != 0 {
		return 0, fuse.EINVAL
	}
	d.delay(len(data), true)
	d.contents.write(in.Offset, data)
	d.state.writes.Add(1)
	d.state.bytesWritten.Add(int64(len(data)))
	return uint32(len(data)), fuse.OK
}

func (d *device) Fsync(<-chan struct{}, *fuse.FsyncIn) fuse.Status {
	d.state.flushes.Add(1)
	return fuse.OK
}
