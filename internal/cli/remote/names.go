package remote

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"trine/internal/service/httpjson"

	"github.com/spf13/cobra"
)

// completeMax is how long who completes a word waits for the cluster, and namesMax how many names he gets.
const (
	completeMax = 2 * time.Second
	namesMax    = 500
)

// pagedLists are the lists of Trine's API that have pages and a filter for names.
var pagedLists = []string{"objects", "groups", "clients", "transactions", "mqtt/sessions"}

// Names returns the names in a list that begin so; none where the list cannot be had.
func (c *Client) Names(path, part string) []string {
	path, more, _ := strings.Cut(path, "?")
	q, err := url.ParseQuery(more)
	if err != nil {
		return nil
	}
	inRabbitAPI := strings.HasPrefix(path, "/api/") && !strings.HasPrefix(path, "/api/trine/")
	if inRabbitAPI || slices.Contains(pagedLists, strings.TrimPrefix(path, httpjson.Prefix)) {
		q.Set("page", "1")
		q.Set("page_size", "500")
		q.Set("name", part) // those that begin so are among those that have it
	}
	if inRabbitAPI {
		q.Set("columns", "name")
	}
	if inRabbitAPI && part != "" {
		q.Set("name", "^"+regexp.QuoteMeta(part))
		q.Set("use_regex", "true")
	}
	var answer json.RawMessage
	if c.Call(http.MethodGet, path, q, nil, &answer) != nil {
		return nil
	}
	var all []struct{ Name string }
	if json.Unmarshal(answer, &all) != nil {
		var page struct{ Items []struct{ Name string } }
		if json.Unmarshal(answer, &page) != nil {
			return nil
		}
		all = page.Items
	}
	var out []string
	for _, one := range all {
		if one.Name != "" && strings.HasPrefix(one.Name, part) {
			out = append(out, one.Name)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)[:min(len(out), namesMax)]
}

// Complete has a shell offer the names in a list of the running cluster, for as many arguments.
func (c *Client) Complete(most int, path func() string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, part string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		c.HTTP.Timeout = completeMax
		return c.Names(path(), part), cobra.ShellCompDirectiveNoFileComp
	}
}

// Value reads a number, a truth value or a list as JSON, and anything else as text.
func Value(text string) any {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber() // large ones stay as they are
	var v any
	if !json.Valid([]byte(text)) || d.Decode(&v) != nil {
		return text
	}
	return v
}
