//go:build full

package testtier

const isFull = true
