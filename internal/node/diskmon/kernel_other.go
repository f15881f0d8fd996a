//go:build !linux

package diskmon

// openKernelCounters returns counters that are unavailable.
func openKernelCounters(string) (device, process *kernelCounter) {
	return &kernelCounter{}, &kernelCounter{}
}
