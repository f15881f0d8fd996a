package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// eachCommand calls visit for each command that does something itself. The path omits "trine".
func eachCommand(parent *cobra.Command, visit func(path string, cmd *cobra.Command)) {
	for _, cmd := range parent.Commands() {
		if cmd.Runnable() {
			visit(strings.TrimPrefix(cmd.CommandPath(), "trine "), cmd)
		}
		eachCommand(cmd, visit)
	}
}

func eachFlag(cmd *cobra.Command, visit func(*pflag.Flag)) {
	cmd.LocalFlags().VisitAll(visit)
	cmd.InheritedFlags().VisitAll(visit)
}

func TestEveryCommandRefusesEmptyValues(t *testing.T) {
	mayBeEmpty := map[string][]string{
		"consume": {"delimiter"}, "produce": {"key", "routing-key"}, "topic publish": {"key"},
		"exchange bind": {"key"}, "exchange unbind": {"key"}, "exchange publish": {"key"},
		"shovel create": {"src-exchange-key", "dest-exchange", "dest-exchange-key"},
		"user grant":    {"configure", "write", "read"}, "vhost create": {"description"},
	}
	root := program()
	serve, _, _ := root.Find([]string{"serve"})
	eachCommand(root, func(path string, cmd *cobra.Command) {
		refuses := func(args ...string) bool {
			_, err := checkEmptyValues(root, append(strings.Fields(path), args...))
			return err != nil
		}
		if !refuses("") || !refuses("x", "x", "") || refuses("x", "") == strings.Contains(cmd.Use, "BODY") {
			t.Errorf("trine %s: only BODY may be an empty argument", path)
		}
		eachFlag(cmd, func(f *pflag.Flag) {
			isSetting := cmd.Flag("memory-max") != nil && serve.Flag(f.Name) != nil
			isList := strings.HasSuffix(f.Value.Type(), "Slice")
			allowed := slices.Contains(mayBeEmpty[path], f.Name) ||
				isSetting && (f.DefValue == "" || isList || f.Name == "oauth-scope-prefix")
			if refuses("--"+f.Name+"=", "--"+f.Name+"=x") == allowed {
				t.Errorf("trine %s --%s '': refused is %v", path, f.Name, allowed)
			}
			if refuses("--"+f.Name+"=a,,b") != (isList && !allowed) {
				t.Errorf("trine %s --%s a,,b: only a list must refuse this", path, f.Name)
			}
		})
	})
}

func TestEveryDurationFlagAcceptsDays(t *testing.T) {
	eachCommand(program(), func(path string, cmd *cobra.Command) {
		eachFlag(cmd, func(f *pflag.Flag) {
			if f.Value.Type() == "duration" && f.Value.Set("1d") != nil {
				t.Errorf("trine %s refuses --%s 1d", path, f.Name)
			}
		})
	})
}
