//go:build full

package drill

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// stranger stands before Trine's program: it takes the arguments that Trine has not.
const stranger = `#!/bin/sh
[ "$1" = serve ] || { echo Stranger 1.0; exit; }
left=$#
while [ $left -gt 0 ]; do
	word=$1 left=$((left - 1)); shift
	case $word in
	--layout | --nameservers) left=$((left - 1)); shift ;;
	*) set -- "$@" "$word" ;;
	esac
done
exec %s "$@" --kafka-replicas 3 --kafka-min-in-sync 2
`

// TestABrokerIsDrilledThroughItsProgram has Trine play the stranger: all that the drill
// knows of it is what any broker tells that speaks Kafka's protocol, or RocketMQ's.
func TestABrokerIsDrilledThroughItsProgram(t *testing.T) {
	peer := filepath.Join(t.TempDir(), "stranger")
	if err := os.WriteFile(peer, fmt.Appendf(nil, stranger, broker(t)), 0o700); err != nil {
		t.Fatal(err)
	}
	alone(t)
	o := Options{Peer: peer, Faults: []string{"kill"}, Rate: 300, Runs: 1, rocket: apacheRocket{},
		Keep: t.TempDir(), Said: func(line string) { t.Log(line) },
		Address: fmt.Sprintf("127.%d.%d.100", 100+os.Getpid()/250%100, 1+os.Getpid()%250)}
	for _, mode := range []string{"kafka-insync", "rocket-masters"} {
		o.Modes = []string{mode}
		rs, err := Run(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		rows := Rows(rs)
		var page strings.Builder
		if err := Markdown(&page, rows); err != nil || !Kept(rows) || rows[0].Acked == 0 ||
			!strings.Contains(page.String(), "| "+mode+" on Stranger 1.0 | kill | 1 | 300/s |") {
			t.Errorf("%v: %+v\n%s", err, rows, page.String())
		}
	}
	for _, c := range []struct{ modes, fault string }{{"amqp-quorum,kafka-insync", "kill"}, {"kafka-majority", "kill"},
		{"stream-dedup", "kill"}, {"kafka-insync", "power"}, {"kafka-insync,rocket-masters", "kill"}} {
		o.Modes, o.Faults = strings.Split(c.modes, ","), []string{c.fault}
		if _, err := Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "cannot be used with --peer") {
			t.Errorf("%s under %s: %v", c.modes, c.fault, err)
		}
	}
}
