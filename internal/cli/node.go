package main

import "github.com/spf13/cobra"

func nodeCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "node", Short: "List, drain and remove nodes, or go on without lost ones"}
	cmd.AddCommand(memberCommands()...)
	cmd.AddCommand(recoverCommand())
	return cmd
}
