//go:build full && !long

package sizes

// sampleSize is the number of combinations to run.
const sampleSize = 2
