package monitor

import (
	"net/url"
	"strconv"

	"trine/internal/core"
	"trine/internal/service/httpjson"
)

// The sizes of pages.
const (
	pageSize    = 100
	pageSizeMax = 500
)

// Page is a part of a list, as it is answered.
type Page[T any] struct {
	Items    []T `json:"items"`
	Page     int `json:"page"` // from 1
	Size     int `json:"page_size"`
	Pages    int `json:"page_count"`
	Total    int `json:"total_count"`    // that the user may see
	Filtered int `json:"filtered_count"` // of them that fit the request

	Missing []core.NodeID `json:"missing,omitempty"` // nodes that did not answer: the list may be incomplete
}

// Cut gives the page of a filtered and sorted list that a request asks for by page and page_size.
func Cut[T any](q url.Values, list []T, total int) (*Page[T], error) {
	p := &Page[T]{Page: 1, Size: pageSize, Total: total, Filtered: len(list), Items: []T{}}
	for _, one := range []struct {
		name string
		to   *int
		most int
	}{{"page", &p.Page, 1 << 30}, {"page_size", &p.Size, pageSizeMax}} {
		if !q.Has(one.name) {
			continue
		}
		n, err := strconv.Atoi(q.Get(one.name))
		if err != nil || n < 1 || n > one.most {
			return nil, httpjson.InvalidParameter(one.name, q.Get(one.name), "is not an integer between 1 and "+strconv.Itoa(one.most))
		}
		*one.to = n
	}
	p.Pages = (len(list) + p.Size - 1) / p.Size
	if from := (p.Page - 1) * p.Size; from < len(list) { // else what was there is gone
		p.Items = list[from:min(from+p.Size, len(list))]
	}
	return p, nil
}
