package monitor

import (
	"cmp"

	"trine/internal/core"
)

// pageSize is the default length of a page.
const pageSize = 100

// Page is a part of a list, as it is answered.
type Page[T any] struct {
	Items    []T `json:"items"`
	Page     int `json:"page"` // from 1
	Size     int `json:"page_size"`
	Pages    int `json:"page_count"`
	Total    int `json:"total_count"`    // that the user may see
	Filtered int `json:"filtered_count"` // of them that fit the request

	Missing []core.NodeID `json:"missing,omitempty"` // nodes that did not answer: the list may be incomplete

	FilterError string `json:"filter_error,omitempty" doc:"why a word of the filter is no valid comparison, if nothing matches"`
}

// Paging selects a page of a list. The zero value selects the first 100 items.
type Paging struct {
	Page     int `query:"page" minimum:"1" maximum:"1073741824" doc:"the page, starting at 1"`
	PageSize int `query:"page_size" minimum:"1" maximum:"500" doc:"items per page (default 100)"`
}

// Cut returns one page of a filtered and sorted list. total is the length of the list before it was filtered.
func Cut[T any](q Paging, list []T, total int) *Page[T] {
	p := &Page[T]{Page: cmp.Or(q.Page, 1), Size: cmp.Or(q.PageSize, pageSize), Total: total, Filtered: len(list), Items: []T{}}
	p.Pages = (len(list) + p.Size - 1) / p.Size
	if from := (p.Page - 1) * p.Size; from < len(list) { // else what was there is gone
		p.Items = list[from:min(from+p.Size, len(list))]
	}
	return p
}
