//go:build !linux

package node

import (
	"net"
	"time"
)

func setUserTimeout(*net.TCPConn, time.Duration) {}

func limitUnsent(*net.TCPConn, bool) {}
