package remote

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"trine/internal/cli/term"
	"trine/internal/core"
	"trine/internal/util/english"
)

// List returns a list that the node sends in one response.
func List[T any](c *Client, path string) ([]T, error) {
	all := []T{}
	err := c.Call(http.MethodGet, path, nil, nil, &all)
	return all, err
}

// All returns everything in a list that the node sends in pages.
func All[T any](c *Client, path string, q url.Values) ([]T, error) {
	all, _, err := First[T](c, path, q, 0)
	return all, err
}

// First is like All, but a positive limit restricts the number of items. more is the number of those that it omits.
func First[T any](c *Client, path string, q url.Values, limit int) (all []T, more int, err error) {
	all, more, missing, err := Pages[T](c, path, q, limit)
	if len(missing) > 0 {
		term.Warn("the list of %s may be incomplete: no response from %s", path, english.Nodes(missing))
	}
	return all, more, err
}

// Pages is like First, but returns the nodes that did not respond instead of printing a warning.
func Pages[T any](c *Client, path string, q url.Values, limit int) (all []T, more int, missing []core.NodeID, err error) {
	all = []T{}
	q.Set("page_size", "500")
	for n := 1; ; n++ {
		q.Set("page", strconv.Itoa(n))
		var p struct {
			Items   []T           `json:"items"`
			Pages   int           `json:"page_count"`
			Found   int           `json:"filtered_count"`
			Missing []core.NodeID `json:"missing"`
		}
		if err := c.Call(http.MethodGet, path, q, nil, &p); err != nil {
			return nil, 0, nil, err
		}
		all = append(all, p.Items...)
		if limit > 0 && len(all) >= limit {
			return all[:limit], p.Found - limit, nil, nil
		}
		if n >= p.Pages {
			return all, 0, p.Missing, nil
		}
	}
}

// Sort gives what a list is asked to be sorted by: numbers with the greatest first, texts from A to Z.
func Sort(by string, texts ...string) string {
	if slices.Contains(texts, by) || strings.HasPrefix(by, "-") {
		return by
	}
	return "-" + by
}
