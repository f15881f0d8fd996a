package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// lavinMQVariable is the environment variable with the path of LavinMQ's binary. Only the user installs that peer.
const lavinMQVariable = "LAVINMQ"

func lavinMQRows() []*row {
	return append(confirmRows("lavinmq", "lavinmq"),
		&row{name: "lavinmq-idle", what: "idle memory after a cold start, compared with LavinMQ",
			peer: "lavinmq", nodes: 1, run: idle})
}

// lavinMQVersion returns the version of the user's binary, or "" if there is none.
func lavinMQVersion() string {
	out, _ := exec.Command(os.Getenv(lavinMQVariable), "--version").Output() // starting the peer reports a bad path
	return strings.TrimSpace(string(out))
}

// withoutAbsentPeers removes LavinMQ's rows from a default selection unless its binary is specified, and says so.
func withoutAbsentPeers(rs []*row) []*row {
	if os.Getenv(lavinMQVariable) != "" {
		return rs
	}
	fmt.Fprintf(os.Stderr, "bench: omitting the rows for LavinMQ, because %s is not set\n", lavinMQVariable)
	return slices.DeleteFunc(rs, func(r *row) bool { return r.peer == "lavinmq" })
}
