package wire

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Requests of flexible versions are walked through before kmsg reads them: kmsg
// counts tagged fields down by the number that the request gives, four milliards
// if need be, whether they are there or not.
//
// A shape gives a request's fields in order:
//
//	1 2 4 8 u  so many bytes; u: 16
//	s          a string or bytes, null or not, behind a length
//	( )        an array of what is within
//	[ ]        an array of structs of what is within, each with tagged fields
//	< >        one such struct, or null
//
// Tagged fields follow the last field.
type shape struct {
	from   int16 // of this version on
	fields string
}

// shapes lists the shapes of each API key in order of version.
var shapes = [...][]shape{
	kmsg.ListOffsets:                  {{6, "41[s[448]]"}, {10, "41[s[448]]4"}},
	kmsg.Metadata:                     {{9, "[s]111"}, {10, "[us]111"}, {11, "[us]11"}},
	kmsg.OffsetCommit:                 {{8, "s4ss[s[484s]]"}},
	kmsg.OffsetFetch:                  {{6, "s[s(4)]"}, {7, "s[s(4)]1"}, {8, "[s[s(4)]]1"}, {9, "[ss4[s(4)]]1"}},
	kmsg.FindCoordinator:              {{3, "s1"}, {4, "1(s)"}},
	kmsg.JoinGroup:                    {{6, "s44sss[ss]"}, {8, "s44sss[ss]s"}},
	kmsg.Heartbeat:                    {{4, "s4ss"}},
	kmsg.LeaveGroup:                   {{4, "s[ss]"}, {5, "s[sss]"}},
	kmsg.SyncGroup:                    {{4, "s4ss[ss]"}, {5, "s4ssss[ss]"}},
	kmsg.DescribeGroups:               {{5, "(s)1"}},
	kmsg.ListGroups:                   {{3, ""}, {4, "(s)"}, {5, "(s)(s)"}},
	kmsg.ApiVersions:                  {{3, "ss"}},
	kmsg.CreateTopics:                 {{5, "[s42[4(4)][ss]]41"}},
	kmsg.DeleteTopics:                 {{4, "(s)4"}, {6, "[su]4"}},
	kmsg.DeleteRecords:                {{2, "[s[48]]4"}},
	kmsg.InitProducerID:               {{2, "s4"}, {3, "s482"}},
	kmsg.OffsetForLeaderEpoch:         {{4, "4[s[444]]"}},
	kmsg.AddPartitionsToTxn:           {{3, "s82[s(4)]"}, {4, "[s821[s(4)]]"}},
	kmsg.AddOffsetsToTxn:              {{3, "s82s"}},
	kmsg.EndTxn:                       {{3, "s821"}},
	kmsg.WriteTxnMarkers:              {{1, "[821[s(4)]4]"}, {2, "[821[s(4)]41]"}},
	kmsg.TxnOffsetCommit:              {{3, "ss824ss[s[484s]]"}},
	kmsg.DescribeACLs:                 {{2, "1s1ss11"}},
	kmsg.CreateACLs:                   {{2, "[1s1ss11]"}},
	kmsg.DeleteACLs:                   {{2, "[1s1ss11]"}},
	kmsg.DescribeConfigs:              {{4, "[1s(s)]11"}},
	kmsg.AlterConfigs:                 {{2, "[1s[ss]]1"}},
	kmsg.SASLAuthenticate:             {{2, "s"}},
	kmsg.AlterReplicaLogDirs:          {{2, "[s[s(4)]]"}},
	kmsg.DescribeLogDirs:              {{2, "[s(4)]"}},
	kmsg.CreatePartitions:             {{2, "[s4[(4)]]41"}},
	kmsg.DeleteGroups:                 {{2, "(s)"}},
	kmsg.ElectLeaders:                 {{2, "1[s(4)]4"}},
	kmsg.IncrementalAlterConfigs:      {{1, "[1s[s1s]]1"}},
	kmsg.AlterPartitionAssignments:    {{0, "4[s[4(4)]]"}, {1, "41[s[4(4)]]"}},
	kmsg.ListPartitionReassignments:   {{0, "4[s(4)]"}},
	kmsg.DescribeClientQuotas:         {{1, "[s1s]1"}},
	kmsg.AlterClientQuotas:            {{1, "[[ss][s81]]1"}},
	kmsg.DescribeUserSCRAMCredentials: {{0, "[s]"}},
	kmsg.AlterUserSCRAMCredentials:    {{0, "[s1][s14ss]"}},
	kmsg.DescribeQuorum:               {{0, "[s[4]]"}},
	kmsg.UpdateFeatures:               {{0, "4[s21]"}, {1, "4[s21]1"}},
	kmsg.DescribeCluster:              {{0, "1"}, {1, "11"}, {2, "111"}},
	kmsg.DescribeProducers:            {{0, "[s(4)]"}},
	kmsg.DescribeTransactions:         {{0, "(s)"}},
	kmsg.ListTransactions:             {{0, "(s)(8)"}, {1, "(s)(8)8"}, {2, "(s)(8)8s"}},
	kmsg.ConsumerGroupHeartbeat:       {{0, "ss4ss4(s)s[u(4)]"}, {1, "ss4ss4(s)ss[u(4)]"}},
	kmsg.ConsumerGroupDescribe:        {{0, "(s)1"}},
	kmsg.ListConfigResources:          {{0, ""}, {1, "(1)"}},
	kmsg.DescribeTopicPartitions:      {{0, "[s]4<s4>"}},
	kmsg.ShareGroupHeartbeat:          {{1, "ss4s(s)"}},
	kmsg.ShareGroupDescribe:           {{1, "(s)1"}},
	kmsg.ShareFetch:                   {{1, "ss444444[u[4[88(1)]]][u(4)]"}, {2, "ss44444411[u[4[88(1)]]][u(4)]"}},
	kmsg.ShareAcknowledge:             {{1, "ss4[u[4[88(1)]]]"}, {2, "ss41[u[4[88(1)]]]"}},
	kmsg.DescribeShareGroupOffsets:    {{0, "[s[s(4)]]"}},
	kmsg.AlterShareGroupOffsets:       {{0, "s[s[48]]"}},
	kmsg.DeleteShareGroupOffsets:      {{0, "s[s]"}},
}

// itemsMax bounds the items of one request, of all its arrays together.
const itemsMax = 1 << 20

// ErrShape says that a request has another form than its version.
var ErrShape = errors.New("request does not match the schema of its version")

// CheckShape walks through a request of a flexible version.
func CheckShape(key kmsg.Key, version int16, body []byte) error {
	if key < 0 || int(key) >= len(shapes) {
		return ErrShape
	}
	fields, found := "", false
	for _, s := range shapes[key] {
		if s.from <= version {
			fields, found = s.fields, true
		}
	}
	if !found {
		return ErrShape
	}
	w := walk{in: kbin.Reader{Src: body}}
	w.fields(fields)
	w.tags()
	if !w.in.Ok() || w.items > itemsMax {
		return ErrShape
	}
	return nil
}

type walk struct {
	in    kbin.Reader
	items int
}

func (w *walk) fields(f string) {
	for i := 0; i < len(f) && w.in.Ok(); i++ {
		switch c := f[i]; c {
		case '1', '2', '4', '8':
			w.in.Span(int(c - '0'))
		case 'u':
			w.in.Span(16)
		case 's':
			w.in.Span(max(0, int(w.in.Uvarint())-1))
		case '(', '[':
			end := closing(f, i)
			w.array(f[i+1:end], c == '[')
			i = end
		case '<':
			end := closing(f, i)
			if w.in.Int8() != -1 {
				w.fields(f[i+1 : end])
				w.tags()
			}
			i = end
		}
	}
}

func (w *walk) array(f string, structs bool) {
	for n := max(0, int(w.in.CompactArrayLen())); n > 0 && w.in.Ok() && w.items <= itemsMax; n-- {
		w.items++
		w.fields(f)
		if structs {
			w.tags()
		}
	}
}

// tags walks through tagged fields, whatever they are.
func (w *walk) tags() {
	for n := w.in.Uvarint(); n > 0 && w.in.Ok(); n-- {
		w.in.Uvarint()
		w.in.Span(int(w.in.Uvarint()))
	}
}

// closing gives where the bracket at i ends.
func closing(f string, i int) int {
	depth := 0
	for ; i < len(f); i++ {
		switch f[i] {
		case '(', '[', '<':
			depth++
		case ')', ']', '>':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return i
}
