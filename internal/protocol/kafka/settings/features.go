package settings

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"trine/internal/protocol/kafka/errcode"
)

// feature is one of Kafka's features, which is always at its highest level.
type feature struct {
	name     string
	min, max int16
}

// features says that requests mean what they do in Kafka 4.1. Clients do without the features that it does not list.
var features = []feature{
	{"group.version", 0, 1}, // consumer groups whose coordinator assigns the partitions
	{"metadata.version", 27, 27},
	{"share.version", 0, 1},       // share groups
	{"transaction.version", 0, 2}, // transactions whose epoch increases at each end
}

// without are Kafka's other features, all at level 0.
var without = []string{"eligible.leader.replicas.version", "kraft.version", "streams.version"}

// levelZeroFrom is the first version of ApiVersions whose clients accept a supported feature with a minimum level of 0.
// Kafka's Java clients 3.3 to 3.7 throw IllegalArgumentException at one, so older versions omit it (KAFKA-17492).
const levelZeroFrom = 4

// WithFeatures adds the features to a response. cluster is the cluster version.
func WithFeatures(a *kmsg.ApiVersionsResponse, cluster int) {
	a.FinalizedFeaturesEpoch = int64(cluster) // clients believe the node with the highest
	for _, f := range features {
		if f.min > 0 || a.Version >= levelZeroFrom {
			s := kmsg.NewApiVersionsResponseSupportedFeature()
			s.Name, s.MinVersion, s.MaxVersion = f.name, f.min, f.max
			a.SupportedFeatures = append(a.SupportedFeatures, s)
		}
		l := kmsg.NewApiVersionsResponseFinalizedFeature()
		l.Name, l.MinVersionLevel, l.MaxVersionLevel = f.name, f.max, f.max
		a.FinalizedFeatures = append(a.FinalizedFeatures, l)
	}
}

// refuseFeature says why a feature cannot be at a level; "": it is.
func refuseFeature(name string, level int16) string {
	text := fmt.Sprintf("Invalid update version %d for feature %s. ", level, name)
	for _, f := range features {
		switch {
		case f.name != name:
		case level == f.max:
			return ""
		case level >= f.min && level <= f.max:
			return text + fmt.Sprintf("The feature is always at level %d.", f.max)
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
func UpdateFeatures(q *kmsg.UpdateFeaturesRequest) *kmsg.UpdateFeaturesResponse {
	a := q.ResponseKind().(*kmsg.UpdateFeaturesResponse)
	none := "NONE" // as Kafka says it to older clients
	for _, u := range q.FeatureUpdates {
		why := refuseFeature(u.Feature, u.MaxVersionLevel)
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
