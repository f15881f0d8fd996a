// Package testsize lets a test use a larger workload in the full tier, with [Pick].
//
// It is separate from testtier, because every package that imports it is compiled again for the build tag full.
package testsize
