//go:build !linux

package socket

import "time"

// inputAge returns 0, because only Linux reports when a socket last received data.
func inputAge(uintptr) time.Duration { return 0 }

// acknowledgeNow does nothing, and returns 0 for the unknown round-trip time.
func acknowledgeNow(uintptr) time.Duration { return 0 }
