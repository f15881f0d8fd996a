package cli

import "github.com/spf13/cobra"

// NodeCommand returns trine node and its subcommands.
func NodeCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "node", Short: "Manage cluster nodes"}
	cmd.AddCommand(nodeListCommand(), nodeDrainCommand(), nodeUndrainCommand(), nodeRemoveCommand())
	return cmd
}
