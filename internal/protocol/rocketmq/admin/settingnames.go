package admin

import (
	"maps"
	"reflect"
	"slices"

	"trine/internal/protocol/rocketmq/groupconfig"
	"trine/internal/protocol/rocketmq/topology"
)

// SettingNames returns the settings and attributes that an administrator can change.
func SettingNames() (broker, topic, group []string) {
	return slices.Concat(modeKeys, topology.SettingNames()), settingNames[settings](topology.TopicAttributes),
		settingNames[groupconfig.Group](groupconfig.Attributes)
}

func settingNames[Request any](attributes map[string]topology.AttributeRule) []string {
	names := slices.Sorted(maps.Keys(attributes))
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Request]()) {
		if field.Name != "Name" && field.Name != "Attributes" {
			names = append(names, field.Tag.Get("json"))
		}
	}
	return names
}
