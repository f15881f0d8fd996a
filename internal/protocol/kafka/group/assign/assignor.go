package assign

import (
	"cmp"
	"slices"
)

// The assignors' names in Kafka's protocol.
const (
	NameRange   = "range"
	NameUniform = "uniform"
	NameSimple  = "simple"
)

// Topic is a topic that members of a group subscribe to.
type Topic struct {
	ID         [16]byte
	Partitions int32
}

// Member is what an assignor must know of a group's member.
type Member struct {
	ID       string
	Instance string // of a static member, else ""
	Topics   []int  // that it subscribes to, as ascending indexes of the group's topics
	Has      Set    // that it was assigned last
}

// Assignor returns what each member is assigned, in the members' order.
type Assignor func(topics []Topic, members []Member) []Set

// ByName returns the assignor of consumer groups that has the name, or nil.
func ByName(name string) Assignor {
	switch name {
	case NameRange:
		return Range
	case NameUniform:
		return Uniform
	}
	return nil
}

// places numbers all partitions of a group's topics, topic by topic.
type places struct {
	topics []Topic
	base   []int // the number of each topic's first partition, and behind the last what all together have
	byID   []int // the topics' indexes, ordered by their ids
}

func number(topics []Topic) *places {
	p := &places{topics: topics, base: make([]int, len(topics)+1), byID: make([]int, len(topics))}
	for i := range topics {
		p.base[i+1] = p.base[i] + int(topics[i].Partitions)
		p.byID[i] = i
	}
	slices.SortFunc(p.byID, func(a, b int) int { return compareIDs(&topics[a].ID, &topics[b].ID) })
	return p
}

// count returns how many partitions there are.
func (p *places) count() int { return p.base[len(p.topics)] }

// each calls do with the topic and number of those partitions of a set that exist.
func (p *places) each(s Set, do func(topic, number int)) {
	for i := range s {
		at, ok := slices.BinarySearchFunc(p.byID, s[i].Topic, func(t int, id [16]byte) int {
			return compareIDs(&p.topics[t].ID, &id)
		})
		if !ok {
			continue
		}
		t := p.byID[at]
		for _, n := range s[i].Partitions {
			if n >= 0 && n < p.topics[t].Partitions {
				do(t, p.base[t]+int(n))
			}
		}
	}
}

// nobody is the owner of a partition that no member has.
const nobody = -1

func noOwners(n int) []int {
	owner := make([]int, n)
	for i := range owner {
		owner[i] = nobody
	}
	return owner
}

// sets returns what each of n members has, given each partition's owner.
func (p *places) sets(n int, owner []int) []Set {
	out := make([]Set, n)
	all := make([]int32, 0, len(owner))
	count := make([]int, n)
	for _, t := range p.byID {
		mine := owner[p.base[t]:p.base[t+1]]
		for _, m := range mine {
			if m != nobody {
				count[m]++
			}
		}
		for i, m := range mine {
			if m == nobody {
				continue
			}
			if count[m] > 0 { // the first of this topic
				end := len(all) + count[m]
				out[m] = append(out[m], TopicPartitions{Topic: p.topics[t].ID, Partitions: all[len(all):len(all):end]})
				all, count[m] = all[:end], 0
			}
			last := &out[m][len(out[m])-1]
			last.Partitions = append(last.Partitions, int32(i))
		}
	}
	return out
}

// inOrder returns the indexes of members in the order in which they are served: static members first, by
// their instance ids, then the others by their own.
func inOrder(members []Member) []int {
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(i, j int) int {
		a, b := &members[i], &members[j]
		switch {
		case a.Instance != "" && b.Instance != "":
			return cmp.Or(cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.ID, b.ID))
		case a.Instance != "":
			return -1
		case b.Instance != "":
			return 1
		}
		return cmp.Compare(a.ID, b.ID)
	})
	return order
}

// subscribers returns each topic's members in their order.
func subscribers(topics int, members []Member, order []int) [][]int {
	out := make([][]int, topics)
	for _, m := range order {
		for _, t := range members[m].Topics {
			out[t] = append(out[t], m)
		}
	}
	return out
}

// alike reports whether all members subscribe to the same topics.
func alike(members []Member) bool {
	for i := 1; i < len(members); i++ {
		a, b := members[0].Topics, members[i].Topics
		if len(a) != len(b) || len(a) > 0 && &a[0] != &b[0] && !slices.Equal(a, b) {
			return false
		}
	}
	return true
}
