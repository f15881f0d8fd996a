package testsize

import "os"

// Large is the entry of the environment with which Pick returns the large size.
const Large = variable + "=large"

const variable = "TRINE_TEST_SIZE"

// Pick returns large if TRINE_TEST_SIZE is "large", and small otherwise. Use it for the size of a test, such as its
// number of seeds.
func Pick[T any](small, large T) T {
	if os.Getenv(variable) == "large" {
		return large
	}
	return small
}
