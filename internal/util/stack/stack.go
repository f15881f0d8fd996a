package stack

// Grow enlarges the goroutine's stack to at least 8 KiB. Call it at the start of a goroutine that will need that much.
// The runtime would otherwise double the stack several times, at a cost that grows with the number of frames on it.
//
//go:noinline
func Grow() {
	var frame [5 << 10]byte
	keep(frame[:])
}

//go:noinline
func keep([]byte) {}
