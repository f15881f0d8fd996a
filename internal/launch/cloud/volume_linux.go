package cloud

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Volumes get new loop devices with high numbers, so that no other program inherits their settings.
const firstLoopDevice, lastLoopDevice = 200, 999

// mkfsOptions keep each supported file system from initializing or discarding its whole device.
var mkfsOptions = map[string][]string{"ext4": {"-E", "nodiscard,assume_storage_prezeroed=1"}, "xfs": {"-K"}}

// mountVolume formats the backing file of a node's emulator, and mounts it.
func (r *Rig) mountVolume(node int) error {
	number, err := addLoopDevice()
	if err != nil {
		return err
	}
	r.onClose(func() error { return retryBusy(func() error { return controlLoop(unix.LOOP_CTL_REMOVE, number) }) })
	device, err := os.OpenFile(fmt.Sprint("/dev/loop", number), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer device.Close() // the device detaches itself when it is neither open nor mounted
	backingFile := fmt.Sprintf("/proc/%d/root%s", r.volumes[node-1].process.PID(), r.path(node, "backing"))
	if err := attachLoopDevice(device, backingFile); err != nil {
		return err
	}
	settings := [][2]string{{"queue/scheduler", "none"}, {"queue/rotational", "0"}, {"queue/read_ahead_kb", "128"},
		{"queue/max_sectors_kb", strconv.Itoa(maxOperation >> 10)}, {"queue/nr_requests", strconv.Itoa(queueDepth)},
		// A memory cgroup of version 1 does not limit dirty pages, so the device does.
		{"bdi/max_bytes", strconv.Itoa(r.config.Memory / 5)}, {"bdi/min_bytes", strconv.Itoa(r.config.Memory / 6)},
		{"bdi/strict_limit", "1"}}
	for _, s := range settings {
		if err := os.WriteFile(fmt.Sprintf("/sys/block/loop%d/%s", number, s[0]), []byte(s[1]), 0); err != nil {
			return fmt.Errorf("configure the loop device (requires Linux 6.2 or later): %w", err)
		}
	}
	if err := run("mkfs."+r.config.FileSystem, append(mkfsOptions[r.config.FileSystem], "-q", device.Name())...); err != nil {
		return err
	}
	mountPoint := r.path(node, "volume")
	if err := os.Mkdir(mountPoint, 0o750); err != nil {
		return err
	}
	if err := unix.Mount(device.Name(), mountPoint, r.config.FileSystem, unix.MS_NOATIME, ""); err != nil {
		return fmt.Errorf("mount %s with %s: %w", device.Name(), r.config.FileSystem, err)
	}
	r.onClose(func() error {
		if err := retryBusy(func() error { return unix.Unmount(mountPoint, 0) }); err != nil {
			return errors.Join(fmt.Errorf("unmount %s: %w", mountPoint, err), unix.Unmount(mountPoint, unix.MNT_DETACH))
		}
		return nil
	})
	return os.Mkdir(r.DataDir(node), 0o750)
}

func addLoopDevice() (int, error) {
	for number := firstLoopDevice; number <= lastLoopDevice; number++ {
		if err := controlLoop(unix.LOOP_CTL_ADD, number); !errors.Is(err, unix.EEXIST) {
			return number, err
		}
	}
	return 0, fmt.Errorf("loop devices %d to %d are all in use", firstLoopDevice, lastLoopDevice)
}

func controlLoop(request uint, number int) error {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return err
	}
	defer control.Close()
	if err := unix.IoctlSetInt(int(control.Fd()), request, number); err != nil {
		return fmt.Errorf("add or remove loop device %d: %w", number, err)
	}
	return nil
}

// attachLoopDevice uses direct I/O, with which the device has several operations in flight.
func attachLoopDevice(device *os.File, backingFile string) error {
	fd, err := unix.Open(backingFile, unix.O_RDWR|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: backingFile, Err: err}
	}
	defer unix.Close(fd)
	if err := unix.Fstat(fd, new(unix.Stat_t)); err != nil { // the kernel does not know the size before this
		return &os.PathError{Op: "stat", Path: backingFile, Err: err}
	}
	config := unix.LoopConfig{Fd: uint32(fd), Size: blockSize,
		Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO}}
	if err := unix.IoctlLoopConfigure(int(device.Fd()), &config); err != nil {
		return fmt.Errorf("attach %s: %w", device.Name(), err)
	}
	return nil
}

// retryBusy repeats a call while it fails because an exiting process still uses the object.
func retryBusy(f func() error) error {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		if err := f(); !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return err
		}
	}
}

func syncFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}

// evictFiles removes the clean pages of a directory's files from the page cache.
func evictFiles(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var f *os.File
		if err == nil && entry.Type().IsRegular() {
			f, err = os.Open(path)
		}
		if f != nil {
			err = errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
		}
		if errors.Is(err, fs.ErrNotExist) { // the broker is running, and may delete files
			return nil
		}
		return err
	})
}
