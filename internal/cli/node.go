package cli

import "github.com/spf13/cobra"

// NodeCommand returns trine node and its subcommands.
func NodeCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "node", Short: "List, drain and remove nodes, or go on without lost ones"}
	cmd.AddCommand(memberCommands()...)
	return cmd
}
