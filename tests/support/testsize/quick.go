//go:build !full

package testsize

const isFull = false
