package nodes

import (
	"fmt"
	"net/url"
)

// LocalStart returns the offset below which all replicas of a tiered stream read from the bucket.
func (c *Cluster) LocalStart(stream string) (int64, error) {
	var found []struct {
		Tier *struct {
			Released int64 `json:"released_offset"`
		}
	}
	if err := c.API("GET", "guest:guest", "trine/v1/streams?name="+url.QueryEscape(stream), "", &found); err != nil {
		return 0, err
	}
	if len(found) != 1 || found[0].Tier == nil {
		return 0, fmt.Errorf("%s does not use tiered storage", stream)
	}
	return found[0].Tier.Released, nil
}
