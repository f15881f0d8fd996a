package testsize

// Pick returns full in the full tier and quick otherwise. Use it for the size of a test, such as its number of
// seeds. The full tier repeats every test of a package that calls Pick, or in the simulator those that reach it.
func Pick[T any](quick, full T) T {
	if isFull {
		return full
	}
	return quick
}
