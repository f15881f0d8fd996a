//go:build !linux

package node

import (
	"net"
	"time"

	"trine/internal/core"
)

func setUserTimeout(*net.TCPConn, time.Duration) {}

func limitUnsent(*net.TCPConn, bool) {}

func countPackets(*net.TCPConn, *core.ConnectionStats) {}
