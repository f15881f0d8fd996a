package diskmon

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// openKernelCounters returns the counters of the bytes written to the device of dir, and of those read by this process.
func openKernelCounters(dir string) (device, process *kernelCounter) {
	device = &kernelCounter{}
	if st := (unix.Stat_t{}); unix.Stat(dir, &st) == nil {
		device = deviceWrites(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(st.Dev), unix.Minor(st.Dev)))
	}
	return device, processReads("/proc/self/io")
}
