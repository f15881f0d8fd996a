package main

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

// traffic is what a set of open TCP connections has transferred. The bytes exclude TCP and IP headers.
type traffic struct{ connections, sent, received, packetsSent float64 }

// nodeTraffic divides the connections of a node into those to other nodes and those to clients.
type nodeTraffic struct{ peers, clients traffic }

var socketField = regexp.MustCompile(`\b(pid|bytes_sent|bytes_received|segs_out)[=:](\d+)`)

// readTraffic returns the traffic of each process, by process ID. It requires the ss program of iproute2.
func readTraffic(ctx context.Context) (map[int]nodeTraffic, error) {
	out, err := exec.CommandContext(ctx, "ss", "--tcp", "--info", "--numeric", "--processes", "--oneline", "--no-header",
		"state", "established").Output()
	if err != nil {
		return nil, fmt.Errorf("list TCP connections with ss: %w", err)
	}
	return parseTraffic(string(out)), nil
}

func parseTraffic(list string) map[int]nodeTraffic {
	all := map[int]nodeTraffic{}
	for line := range strings.Lines(list) {
		fields := map[string]float64{}
		for _, m := range socketField.FindAllStringSubmatch(line, -1) {
			fields[m[1]], _ = strconv.ParseFloat(m[2], 64)
		}
		pid := int(fields["pid"])
		node := all[pid]
		t := &node.clients
		if addresses, _, _ := strings.Cut(line, "users:"); strings.Contains(addresses, ":7400 ") {
			t = &node.peers
		}
		t.connections++
		t.sent += fields["bytes_sent"]
		t.received += fields["bytes_received"]
		t.packetsSent += fields["segs_out"]
		all[pid] = node
	}
	return all
}
