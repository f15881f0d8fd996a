package links

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/service/links"
)

func (c *commands) cutover() *cobra.Command {
	var args links.CutoverArgs
	var timeout time.Duration
	cmd := &cobra.Command{Use: "cutover NAME", Short: "Finish a migration, so that the source is no longer needed",
		Long: "Finish a migration from Kafka or RabbitMQ, so that the source is no longer needed.\n\n" +
			"The command first checks that no clients remain on the source, lists what it will change there, and asks\n" +
			"for confirmation. It then copies the remaining messages and takes over. A completed cutover cannot be\n" +
			"undone. Run the command again to continue an unfinished one, or undo that with --abort.",
		Example: "  trine link cutover old-kafka --topic 'orders-*' --dry-run\n  trine link cutover old-kafka"}
	f := cmd.Flags()
	f.StringArrayVar(&args.Topics, "topic", nil, "Kafka: pattern of the topics to take over (repeatable; default: all)")
	f.BoolVar(&args.Force, "force", false, "proceed even if clients remain on the source")
	f.BoolVar(&args.Abort, "abort", false, "undo an unfinished cutover, including its changes on the source")
	term.DurationVar(f, &timeout, "timeout", 5*time.Minute,
		"maximum time to wait for the remaining messages; for Kafka, which holds writes meanwhile, the default is 30s")
	ch := c.Changer(cmd, remote.RequiresYes) // only for its flags: a cutover has its own, more detailed plan
	cmd.Flag("dry-run").Usage = "only check; fail if there are obstacles"
	cmd.MarkFlagsMutuallyExclusive("abort", "dry-run")
	cmd.MarkFlagsMutuallyExclusive("abort", "force")
	cmd.MarkFlagsMutuallyExclusive("abort", "topic")
	return c.named(cmd, func(name string) (err error) {
		c.asJSON, args.DryRun = ch.JSON, ch.DryRun
		if args.TimeoutMs, err = milliseconds(timeout); err != nil {
			return err
		}
		s, err := c.get(name)
		switch {
		case err != nil:
			return err
		case s.Kind == links.Standby:
			return fmt.Errorf("%q is a standby link; use trine link switch or trine link promote", name)
		case args.Abort:
			return c.finishCutover(name, args)
		case s.Kind == links.Kafka && !f.Changed("timeout"):
			args.TimeoutMs = 0
		}
		plan, err := c.planCutover(name, args)
		if err != nil || args.DryRun {
			return err
		}
		if c.asJSON && !ch.Yes {
			printPlan(term.Stderr, plan)
		}
		if !ch.Yes {
			fmt.Fprintln(term.Stderr, "A completed cutover cannot be undone.")
			if err := term.RequireYes(cmd.InOrStdin(), term.Stderr); err != nil {
				return err
			}
		}
		if args.Consent = true; s.Kind == links.Kafka {
			args.Confirmed = append([]string{}, plan.Planned...) // not nil, even if the plan is empty
		}
		return c.finishCutover(name, args)
	})
}

func (c *commands) runCutover(name string, args links.CutoverArgs) (*links.CutoverResult, error) {
	response, err := c.run(&request{link: name, verb: "cutover", args: args})
	if err != nil {
		return nil, err
	}
	result := &links.CutoverResult{}
	return result, json.Unmarshal(response, result)
}

// planCutover makes a dry run and prints its result. It fails if an obstacle stops the cutover.
func (c *commands) planCutover(name string, args links.CutoverArgs) (*links.CutoverResult, error) {
	dryRun := args
	dryRun.DryRun = true
	plan, err := c.runCutover(name, dryRun)
	if err != nil {
		return nil, err
	}
	if len(plan.Obstacles) > 0 && !args.Force {
		err = errors.New("no changes were made; remove the obstacles, or override them with --force")
	}
	switch {
	case !c.asJSON:
		printPlan(term.Stdout, plan)
	case args.DryRun || err != nil:
		err = errors.Join(term.PrintJSON(plan), err)
	}
	return plan, err
}

func printPlan(w io.Writer, plan *links.CutoverResult) {
	printList(w, "Topics to take over:", "", plan.Planned)
	printList(w, "Obstacles:", "No obstacles were found.", plan.Obstacles)
	printList(w, "The cutover will make these changes on the source:", "The cutover will not change the source.",
		plan.SourceChanges)
	printList(w, "Warnings:", "", plan.Warnings)
}

func (c *commands) finishCutover(name string, args links.CutoverArgs) error {
	result, err := c.runCutover(name, args)
	if err != nil {
		return err
	}
	if len(result.Obstacles) > 0 && (!args.Force || len(result.Completed) == 0) {
		err = fmt.Errorf("the cutover of link %q is not complete", name)
	} else if len(result.Unconfirmed) > 0 {
		err = fmt.Errorf("the cutover of link %q is not complete, because new topics appeared after the check; "+
			"run the command again", name)
	}
	if c.asJSON {
		return errors.Join(term.PrintJSON(result), err)
	}
	if !args.Force || err != nil { // otherwise the plan has shown them
		printList(term.Stdout, "Obstacles:", "", result.Obstacles)
	}
	printList(term.Stdout, "Changed on the source:", "", result.SourceChanges)
	printList(term.Stdout, "Taken over:", "", result.Completed)
	printList(term.Stdout, "New topics that still follow the source:", "", result.Unconfirmed)
	printWarnings(result.Warnings)
	switch {
	case err != nil:
	case args.Abort:
		term.Printf("Aborted the cutover of link %q.\n", name)
	case len(args.Topics) > 0:
		term.Printf("Completed the cutover of %s.\n", term.List(args.Topics))
	default:
		term.Printf("Completed the cutover of link %q.\n", name)
	}
	return err
}

// printList prints items below a heading, or the line none if items is empty.
func printList(w io.Writer, heading, none string, items []string) {
	lines := []string{heading}
	for _, item := range items {
		lines = append(lines, "  "+term.Text(item))
	}
	if len(items) > 0 {
		fmt.Fprintln(w, strings.Join(lines, "\n"))
	} else if none != "" {
		fmt.Fprintln(w, none)
	}
}
