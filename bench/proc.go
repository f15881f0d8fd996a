package main

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// tick is the unit of times in /proc: 1/100 s on every Linux that Go runs on.
const tick = 10 * time.Millisecond

// statOf gives a process's fields of /proc/PID/stat from the third on; nil: it is gone.
func statOf(pid int) []string {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return nil
	}
	s := string(b)
	return strings.Fields(s[strings.LastIndex(s, ")")+1:])
}

// gone says that a process has ended, also if nobody has waited for it.
func gone(pid int) bool {
	f := statOf(pid)
	return f == nil || f[0] == "Z"
}

// cpu returns the user and system time of processes so far. It reads their CPU clocks, because the 10 ms steps of
// /proc/PID/stat are too coarse for short measurements.
func cpu(pids []int) (sum time.Duration) {
	for _, p := range pids {
		var t unix.Timespec
		if unix.ClockGettime(int32(^p<<3|2), &t) == nil { // the clock ID that clock_getcpuclockid(3) returns on Linux
			sum += time.Duration(t.Nano())
		}
	}
	return sum
}

// busy returns the CPU time of all processes so far. It excludes kernel threads, which write the measured broker's
// files to disk.
func busy() time.Duration { return machineCPU() - cpu(kernelThreads()) }

// machineCPU returns the CPU time of the whole machine so far, including kernel threads and interrupts. It excludes
// steal time.
func machineCPU() time.Duration {
	b, _ := os.ReadFile("/proc/stat")
	line, _, _ := strings.Cut(string(b), "\n")
	sum := 0
	for i, f := range strings.Fields(line) {
		if n, err := strconv.Atoi(f); err == nil && i != 4 && i != 5 && i < 8 { // idle, waiting for disks
			sum += n
		}
	}
	return time.Duration(sum) * tick
}

// dirtyKiB returns the amount of data in the page cache that has not been written to disk.
func dirtyKiB() (kib float64) {
	b, _ := os.ReadFile("/proc/meminfo")
	_, rest, _ := strings.Cut(string(b), "\nDirty:")
	fmt.Sscan(rest, &kib)
	return kib
}

// kernelThreads returns the IDs of the kernel's threads. None are visible in a container.
func kernelThreads() []int {
	if name, _ := os.ReadFile("/proc/2/comm"); string(name) != "kthreadd\n" {
		return nil
	}
	return descendants([]int{2})
}

// switches counts the context switches of processes so far, of all their threads.
func switches(pids []int) (sum int64) {
	for _, p := range pids {
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/[0-9]*/status", p))
		for _, t := range threads {
			b, _ := os.ReadFile(t)
			for l := range strings.SplitSeq(string(b), "\n") {
				if k, v, ok := strings.Cut(l, ":"); ok && strings.HasSuffix(k, "ctxt_switches") {
					n, _ := strconv.ParseInt(strings.TrimSpace(v), 10, 64)
					sum += n
				}
			}
		}
	}
	return sum
}

// memory is the resident memory of processes in MiB: now and at most.
func memory(pids []int) (now, peak float64) {
	for _, p := range pids {
		b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", p))
		for _, l := range strings.Split(string(b), "\n") {
			f := strings.Fields(l)
			if len(f) < 2 {
				continue
			}
			kib, _ := strconv.ParseFloat(f[1], 64)
			switch f[0] {
			case "VmRSS:":
				now += kib / 1024
			case "VmHWM:":
				peak += kib / 1024
			}
		}
	}
	return now, peak
}

// descendants gives processes with all that they began.
func descendants(roots []int) []int {
	parents := map[int]int{}
	names, _ := filepath.Glob("/proc/[0-9]*")
	for _, n := range names {
		p, _ := strconv.Atoi(filepath.Base(n))
		if f := statOf(p); f != nil {
			parents[p], _ = strconv.Atoi(f[1])
		}
	}
	all := append([]int(nil), roots...)
	for i := 0; i < len(all); i++ {
		for p, parent := range parents {
			if parent == all[i] {
				all = append(all, p)
			}
		}
	}
	return all
}

// machine says what the figures were measured on.
func machine() string {
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	info, _ := os.ReadFile("/proc/cpuinfo")
	model, n := "", 0
	for _, l := range strings.Split(string(info), "\n") {
		if k, v, ok := strings.Cut(l, ":"); ok && strings.TrimSpace(k) == "model name" {
			model, n = strings.TrimSpace(v), n+1
		}
	}
	return fmt.Sprintf("%d x %s, Linux %s", n, model, strings.TrimSpace(string(kernel)))
}

// loadAverage of the last minute, brokers and clients included.
func loadAverage() float64 {
	b, _ := os.ReadFile("/proc/loadavg")
	f := strings.Fields(string(b))
	if len(f) == 0 {
		return 0
	}
	v, _ := strconv.ParseFloat(f[0], 64)
	return v
}

// processors is how many there are.
var processors = float64(runtime.NumCPU())

// deviceBytesWritten flushes the page cache, and returns how many bytes have been written to the block device of a
// directory. A process's own counter is not usable, because it counts a whole folio for each modified page.
func deviceBytesWritten(dir string) (float64, error) {
	var file unix.Stat_t
	if err := unix.Stat(dir, &file); err != nil {
		return 0, &os.PathError{Op: "stat", Path: dir, Err: err}
	}
	unix.Sync()
	device := uint64(file.Dev)
	stat, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	if err != nil {
		return 0, fmt.Errorf("%s is not on a block device: %w", dir, err)
	}
	var other, sectors float64
	_, err = fmt.Sscan(string(stat), &other, &other, &other, &other, &other, &other, &sectors)
	return sectors * 512, err
}

// bytesRead returns how much a process has read from files and sockets.
func bytesRead(pid int) (bytes float64) {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	fmt.Sscanf(string(b), "rchar: %f", &bytes)
	return bytes
}
