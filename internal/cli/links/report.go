package links

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/standby/driver"
)

func (c *commands) report() *cobra.Command {
	var all bool
	cmd := &cobra.Command{Use: "report NAME", Short: "Show what may be missing after a promotion",
		Long: "Show what may be missing after a promotion. Run this command on the cluster that was promoted.\n\n" +
			"This cluster cannot know what the former primary confirmed after the link last copied from it. For the\n" +
			"exact loss, rejoin the former primary and run trine link lost there.",
		Example: "  trine link report dr --all"}
	cmd.Flags().BoolVar(&all, "all", false, "list the end offset of every queue and partition, not only of those that lagged")
	return c.named(cmd, func(name string) error {
		if _, err := c.getStandby(name, "report"); err != nil {
			return err
		}
		response, err := c.send(http.MethodPost, path(name, "report"), nil, nil)
		if err != nil {
			return err
		}
		if c.asJSON {
			return term.PrintJSON(response)
		}
		var r driver.Report
		if err := json.Unmarshal(response, &r); err != nil {
			return err
		}
		term.Printf("Promotion to term %d.\n", r.Term)
		printReportSummary(&r)
		return printReportDetails(&r, all)
	})
}

func timeText(at core.Stamp) string {
	return time.UnixMilli(int64(at)).UTC().Format("2006-01-02 15:04:05.000 UTC")
}

func printReportSummary(r *driver.Report) {
	if r.ContactAt != 0 {
		term.Printf("The last contact with the former primary was at %s.\n", timeText(r.ContactAt))
	}
	if r.CopiedAt == 0 {
		term.Println("The copy was never complete, so messages of any age may be missing.")
	} else {
		term.Printf("Messages that it confirmed before %s are present. Later ones may be missing.\n", timeText(r.CopiedAt))
	}
	if r.Missing > 0 {
		term.Printf("Missing: at least %s.\n", term.Count(r.Missing, "message"))
	}
	if r.EndsAt == 0 {
		term.Println("Its end offsets are not known, so the number of missing messages is unknown.")
	} else {
		term.Printf("Its end offsets are known only as of %s. Everything that it confirmed later may be missing, "+
			"and is not counted.\n", timeText(r.EndsAt))
	}
	if n := int64(len(r.PositionsAhead)); r.AllPositionsAhead {
		term.Println("Consumer positions may be ahead of the messages in any queue or partition.")
	} else if n > 0 {
		term.Printf("Consumer positions may be ahead of the messages in %s.\n", term.Count(n, "queue or partition", "queues or partitions"))
	}
	if n := int64(len(r.Transactions)); r.TransactionsUnknown {
		term.Println("Kafka transactions from after that time may be incomplete.")
	} else if n > 0 {
		term.Printf("%s may be incomplete in other partitions.\n", term.Count(n, "transaction commit"))
	}
	term.Println("For the exact loss, rejoin the former primary and run trine link lost there.")
}

func printReportDetails(r *driver.Report, all bool) error {
	known := func(n int64) any {
		if n < 0 {
			return "unknown"
		}
		return fmt.Sprint(n)
	}
	term.Println()
	t := term.NewTable(term.Stdout, "QUEUE OR PARTITION", "END HERE", "LAST KNOWN END THERE", "MISSING AT LEAST", "PROBLEM")
	for _, o := range r.Objects {
		if all || o.Missing != 0 || o.Problem != "" {
			t.Row(o.Name, known(int64(o.End)), known(int64(o.SourceEnd)), known(o.Missing), o.Problem)
		}
	}
	err := t.End("It is unknown which queues and partitions lack messages. Use --all to list where each one ends here.")
	for _, name := range r.PositionsAhead {
		term.Printf("Positions may be ahead in %s.\n", term.Text(name))
	}
	for _, commit := range r.Transactions {
		term.Printf("The transaction that producer %d committed at offset %d of %s may be incomplete.\n",
			commit.Producer, commit.Offset, term.Text(commit.Name))
	}
	return err
}
