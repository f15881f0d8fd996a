package settings

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
)

// The levels of features that this release serves once the cluster's version is featuresSince; 0: it does
// not serve them. Clients are told of a feature's requests from then on.
const (
	transactionLevel int16 = 2 // 2: transactions whose epoch is raised at each end
	groupLevel       int16 = 1 // 1: consumer groups whose coordinator assigns the partitions
	shareLevel       int16 = 1 // 1: share groups

	featuresSince = 3
)

// feature is a level that all nodes of a cluster keep to.
type feature struct {
	name     string
	min, max int16
	since    int // the cluster version from which on it is at its highest level; before that, at 0
}

// features says that requests mean what they do in Kafka 4.1. What a feature stands for
// that is not served is not named: clients then do without.
var features = []feature{
	{"group.version", 0, groupLevel, featuresSince},
	{"metadata.version", 27, 27, 0},
	{"share.version", 0, shareLevel, featuresSince},
	{"transaction.version", 0, transactionLevel, featuresSince},
}

// without are Kafka's other features, all at level 0.
var without = []string{"eligible.leader.replicas.version", "kraft.version", "streams.version"}

// IsTransactionKey reports whether key belongs to a request that only transactions use.
func IsTransactionKey(key kmsg.Key) bool {
	return key >= kmsg.AddPartitionsToTxn && key <= kmsg.TxnOffsetCommit ||
		key == kmsg.DescribeTransactions || key == kmsg.ListTransactions
}

// featureOf returns the feature that a request belongs to; "": it is served in any case.
func featureOf(key kmsg.Key) string {
	switch {
	case IsTransactionKey(key):
		return "transaction.version"
	case key == kmsg.ConsumerGroupHeartbeat || key == kmsg.ConsumerGroupDescribe:
		return "group.version"
	case key >= kmsg.ShareGroupHeartbeat && key <= kmsg.ShareAcknowledge,
		key >= kmsg.InitializeShareGroupState && key <= kmsg.ReadShareGroupStateSummary,
		key >= kmsg.DescribeShareGroupOffsets && key <= kmsg.DeleteShareGroupOffsets:
		return "share.version"
	}
	return ""
}

// level returns the level in a cluster of a version.
func (f *feature) level(cluster int) int16 {
	if cluster < f.since {
		return 0
	}
	return f.max
}

// Allows reports whether requests of a key may be carried out in a cluster of a version: its nodes know
// what follows from them.
func Allows(key kmsg.Key, cluster int) bool { return cluster >= featuresSince || featureOf(key) == "" }

// Serves reports whether clients are told of a request: the feature that it belongs to is in use.
func Serves(key kmsg.Key, cluster int) bool {
	name := featureOf(key)
	if name == "" {
		return true
	}
	i := slices.IndexFunc(features, func(f feature) bool { return f.name == name })
	return i >= 0 && features[i].level(cluster) > 0
}

// levelZeroFrom is the first version of ApiVersions whose clients accept a supported feature with a minimum level of 0.
// Kafka's Java clients 3.3 to 3.7 throw IllegalArgumentException at one, so older versions omit it (KAFKA-17492).
const levelZeroFrom = 4

// WithFeatures names the features of a cluster of a version. Those at level 0 are supported, not finalized.
func WithFeatures(a *kmsg.ApiVersionsResponse, cluster int) {
	a.FinalizedFeaturesEpoch = 0
	if cluster >= featuresSince {
		a.FinalizedFeaturesEpoch = int64(cluster) // clients believe the node with the highest
	}
	for _, f := range features {
		if f.max == 0 {
			continue
		}
		if f.min > 0 || a.Version >= levelZeroFrom {
			s := kmsg.NewApiVersionsResponseSupportedFeature()
			s.Name, s.MinVersion, s.MaxVersion = f.name, f.min, f.max
			a.SupportedFeatures = append(a.SupportedFeatures, s)
		}
		if level := f.level(cluster); level > 0 {
			l := kmsg.NewApiVersionsResponseFinalizedFeature()
			l.Name, l.MinVersionLevel, l.MaxVersionLevel = f.name, level, level
			a.FinalizedFeatures = append(a.FinalizedFeatures, l)
		}
	}
}

// refuseFeature says why a feature cannot be at a level; "": it is.
func refuseFeature(name string, level int16, cluster int) string {
	text := fmt.Sprintf("Invalid update version %d for feature %s. ", level, name)
	for _, f := range features {
		switch {
		case f.name != name:
		case level == f.level(cluster):
			return ""
		case f.max == 0:
			return text + "Local controller does not support this feature."
		case level >= f.min && level <= f.max:
			return text + fmt.Sprintf("The feature is at level %d in cluster version %d and later; see `trine cluster raise`.", f.max, f.since)
		default:
			return text + fmt.Sprintf("Local controller only supports versions %d-%d", f.min, f.max)
		}
	}
	switch {
	case level != 0:
		return text + "Local controller does not support this feature."
	case !slices.Contains(without, name):
		return text + "Feature " + name + " not found."
	}
	return ""
}

// UpdateFeatures takes what is so already, and refuses the rest with the reason.
func UpdateFeatures(q *kmsg.UpdateFeaturesRequest, cluster int) *kmsg.UpdateFeaturesResponse {
	a := q.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	none := "NONE" // as Kafka says it to older clients
	for _, u := range q.FeatureUpdates {
		why := refuseFeature(u.Feature, u.MaxVersionLevel, cluster)
		if why != "" {
			text := "The update failed for all features since the following feature had an error: " + why
			a.ErrorCode, a.ErrorMessage, a.Results = errcode.InvalidUpdateVersion, &text, nil
			break
		}
		one := kmsg.NewUpdateFeaturesResponseResult()
		one.Feature, one.ErrorMessage = u.Feature, &none
		a.Results = append(a.Results, one)
	}
	return a
}
