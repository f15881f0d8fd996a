package server

import (
	"bufio"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// machineMemory gives how many bytes of memory this process can have: the machine's, or its
// control group's if that is less; 0: nobody knows.
func machineMemory() int64 {
	var i unix.Sysinfo_t
	if unix.Sysinfo(&i) != nil {
		return 0
	}
	all := int64(i.Totalram) * int64(i.Unit)
	if limit := cgroupMemory("/"); limit > 0 {
		all = min(all, limit)
	}
	return all
}

// leaveCode takes the program's code and constants out of this process's memory. What is used again is mapped again
// at its next touch, out of the machine's file cache. Parts that this process has changed stay: a loader does so in
// some builds.
func leaveCode() {
	f, err := os.Open("/proc/self/smaps")
	if err != nil {
		return
	}
	defer f.Close()
	program, _ := os.Readlink("/proc/self/exe")
	var from, to uintptr // of the program's part that the lines are about; none: 0
	for lines := bufio.NewScanner(f); lines.Scan(); {
		line := lines.Text()
		var first, end uintptr
		var access string
		if n, _ := fmt.Sscanf(line, "%x-%x %4s ", &first, &end, &access); n == 3 {
			if from, to = 0, 0; strings.HasSuffix(line, " "+program) && (access == "r-xp" || access == "r--p") {
				from, to = first, end
			}
		} else if changed, ok := strings.CutPrefix(line, "Anonymous:"); ok && from != 0 && strings.TrimSpace(changed) == "0 kB" {
			unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
		}
	}
}

// monotonicUsec reads the clock by which systemd tells one reload from the next.
func monotonicUsec() int64 {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t); err != nil {
		return 0
	}
	return t.Nano() / 1000
}
