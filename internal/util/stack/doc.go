// Package stack makes short-lived goroutines cheaper.
package stack
