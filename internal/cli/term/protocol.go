package term

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"trine/internal/front/interop"
)

// TopicProtocolVar adds the persistent flag --protocol, for a protocol that has topics. Validate it with CheckTopicProtocol.
func TopicProtocolVar(cmd *cobra.Command, p *string, usage string) {
	cmd.PersistentFlags().StringVar(p, "protocol", "", fmt.Sprintf(usage, interop.Words(interop.WithTopics(), "or")))
	Offer(cmd, "protocol", interop.WithTopics()...)
}

// CheckTopicProtocol returns an error unless p is empty or a protocol that has topics.
func CheckTopicProtocol(p string) error {
	if p == "" || slices.Contains(interop.WithTopics(), p) {
		return nil
	}
	return fmt.Errorf("invalid --protocol %q (use %s)", p, interop.Words(interop.WithTopics(), "or"))
}

// Offer lets a shell complete the value of a flag from a fixed list.
func Offer(cmd *cobra.Command, flag string, values ...string) {
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err)
	}
}
