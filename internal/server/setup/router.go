package setup

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
)

// exampleRouterID is the ID in keepalived's examples, so other routers are likely to get it later.
const exampleRouterID = 51

var routerIDSetting = regexp.MustCompile(`(?m)^\s*virtual_router_id\s+(\d+)`)

// chooseRouterID sets the VRRP ID, which has to be the same on all machines, and unique in the subnet. It prefers the ID
// that the cluster advertises, then the installed one, and then one that is derived from the floating address.
func (p *plan) chooseRouterID(installed string) error {
	var candidates, taken []int
	for _, r := range p.heard.routers {
		if slices.Contains(r.addresses, p.Floating) {
			candidates = append(candidates, r.id)
		} else {
			taken = append(taken, r.id)
		}
	}
	// If the cluster advertises two IDs, some machines have already changed theirs, and the others must follow.
	distance := func(id int) int {
		if id == exampleRouterID {
			return -1
		}
		return int(byte(id) - p.Floating.As4()[3])
	}
	slices.SortFunc(candidates, func(a, b int) int { return distance(b) - distance(a) })
	if setting := routerIDSetting.FindStringSubmatch(installed); setting != nil && p.mentionsFloating(installed) {
		id, _ := strconv.Atoi(setting[1]) // keepalived validates the range
		candidates = append(candidates, id)
	}
	inUse := len(candidates)
	for i := range 256 {
		if id := (int(p.Floating.As4()[3]) + i) % 256; id != 0 && id != exampleRouterID {
			candidates = append(candidates, id)
		}
	}
	i := slices.IndexFunc(candidates, func(id int) bool { return !slices.Contains(taken, id) })
	if i < 0 {
		return errors.New("other routers in this subnet use all VRRP IDs")
	}
	p.RouterID = candidates[i]
	if inUse > 0 && i >= inUse {
		p.notes = append(p.notes, fmt.Sprintf("Another router in this subnet uses the cluster's VRRP ID %d, so this machine now has the ID %d. "+
			"Run the same command on the other machines now, because two machines can have the floating address until then. "+
			"If you have edited %s, set virtual_router_id there.", candidates[0], p.RouterID, keepalivedFile))
	}
	return nil
}

// checkAddressIsFree returns an error if a machine outside the cluster has the floating address.
func (p *plan) checkAddressIsFree() error {
	nodes, ours := slices.Collect(maps.Values(p.Nodes)), false
	for _, r := range p.heard.routers {
		if !slices.Contains(r.addresses, p.Floating) {
			continue
		}
		if ours = slices.Contains(nodes, r.from); !ours {
			return fmt.Errorf("invalid --address %q: the VRRP router %s has it, which is not in --nodes; choose an unused address, "+
				"or stop keepalived there if that machine has left the cluster", p.Floating, r.from)
		}
	}
	if p.heard.owner != nil && !ours {
		return fmt.Errorf("invalid --address %q: it is in use by the machine with the hardware address %s; choose an unused address",
			p.Floating, p.heard.owner)
	}
	return nil
}
