package settings

import (
	"fmt"
	"slices"

	"github.com/spf13/pflag"

	"trine/internal/cli"
	"trine/tests/support/nodes"
	_ "trine/tests/support/protocols" // for the help of the command
)

// streamAlterTables has the flags of `trine stream alter`. No object can be created with them, so the reference is an
// object that is altered before its first message.
func streamAlterTables() (all []table) {
	var flags []string
	command, _, err := cli.StreamCommand().Find([]string{"alter"})
	check(err)
	command.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		if !slices.Contains([]string{"json", "dry-run", "yes"}, flag.Name) && !flag.Hidden {
			flags = append(flags, flag.Name)
		}
	})
	rows := []row{
		{setting: "mode", value: "majority", other: "single", probe: hasThreeReplicas},
		{setting: "replicas", value: 3, other: 2, probe: hasThreeReplicas},
		{setting: "min-in-sync", value: 3, other: 1, probe: not(writableInOutage)},
		{setting: "min-zones", value: 3, other: 1, probe: not(writableInOutage)},
		{setting: "flush", value: "each", other: "lazy", probe: flushesEachWrite},
	}
	for _, t := range []table{
		{name: "stream-alter-kafka", kind: kafkaTopic, create: createKafkaTopic},
		{name: "stream-alter-rocketmq", kind: rocketTopic, create: putRocketTopic},
		{name: "stream-alter-queue", kind: classicQueue.kind(), create: func(o *object, _ values) { classicQueue.declare(o) }},
	} {
		create := t.create
		t.accepted, t.rows, t.change = flags, rows, alterStream
		t.create = func(o *object, flags values) {
			create(o, nil)
			alterStream(o, values{"mode": "mirror", "replicas": 3, "flush": "lazy"})
			alterStream(o, flags)
		}
		all = append(all, t)
	}
	return all
}

func alterStream(o *object, flags values) {
	args := []string{"stream", "alter", o.stream(), "--http", o.cluster.Address(adminNode, "http")}
	if flags["mode"] == "majority" {
		args = append(args, "--replicas=3") // otherwise, a single replica would remain
	}
	for name, value := range flags {
		args = append(args, fmt.Sprintf("--%s=%v", name, value))
	}
	must(nodes.Trine(args...))
}
