package server

import (
	"testing"

	"github.com/spf13/cobra"
)

func TestSchedulerPlaceholderSettingReachesTheNode(t *testing.T) {
	for _, want := range []struct {
		variable string
		args     []string
		off      bool
	}{
		{},
		{args: []string{"--scheduler-placeholder=false"}, off: true},
		{variable: "false", off: true},
		{variable: "false", args: []string{"--scheduler-placeholder"}},
	} {
		if want.variable != "" {
			t.Setenv("TRINE_SCHEDULER_PLACEHOLDER", want.variable)
		}
		var from source
		cmd := &cobra.Command{}
		from.flags(cmd)
		if err := cmd.ParseFlags(want.args); err != nil {
			t.Fatal(err)
		}
		c, err := from.read()
		if err != nil {
			t.Fatal(err)
		}
		s := &server{config: c}
		if off := s.nodeConfig(guard{}).NoPlaceholder; off != want.off {
			t.Errorf("%+v: got NoPlaceholder = %t", want, off)
		}
	}
}
