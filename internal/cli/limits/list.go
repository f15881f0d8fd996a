package limits

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/spf13/cobra"

	"trine/internal/cli/remote"
	"trine/internal/cli/term"
	"trine/internal/protocol/kafka/quota"
	"trine/internal/service/limits"
)

// row is a limit. The use of a Kafka quota is not known.
type row struct {
	limits.Limit
	Used *int64 `json:"used,omitempty"`
}

func listCommand() *cobra.Command {
	var c remote.Client
	var asJSON bool
	cmd := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List all limits, and how much of them is used", Args: cobra.NoArgs}
	cmd.RunE = func(*cobra.Command, []string) error {
		rows, err := fetch(&c)
		if err != nil {
			return err
		}
		if asJSON {
			return term.JSON(cmd.OutOrStdout(), rows)
		}
		table := term.NewTable(cmd.OutOrStdout(), "KIND", "NAME", "LIMIT", "MAXIMUM", "USED")
		for _, r := range rows {
			table.Row(r.Kind, r.Name, r.Limit.Limit, format(r.Limit.Limit, &r.Max), format(r.Limit.Limit, r.Used))
		}
		return table.End("No limits are set.")
	}
	c.Flags(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "output as JSON")
	return cmd
}

func format(limit string, n *int64) any {
	if n != nil && isRate(limit) {
		return fmt.Sprint(term.Size(n), "/s")
	}
	if n == nil || isSize(limit) {
		return term.Size(n)
	}
	return strconv.FormatInt(*n, 10)
}

func fetch(c *remote.Client) ([]row, error) {
	var list limits.List
	if err := c.Call(http.MethodGet, "limits", nil, nil, &list); err != nil {
		return nil, err
	}
	rows := []row{}
	for _, l := range list.Items {
		rows = append(rows, row{l, &l.Used})
	}
	var quotas struct{ Items []quota.Quota }
	if err := c.Call(http.MethodGet, "kafka/quotas", nil, nil, &quotas); err != nil && !remote.NotFound(err) { // Kafka can be disabled
		return nil, err
	}
	for _, q := range quotas.Items {
		for _, name := range []string{produceRate, consumeRate} {
			if rate, set := q.Limits[string(quotaKinds[name])]; set && len(q.Entity) == 1 && q.Entity["user"] != nil {
				rows = append(rows, row{Limit: limits.Limit{Kind: limits.User, Name: *q.Entity["user"], Limit: name, Max: int64(rate)}})
			}
		}
	}
	return rows, nil
}
