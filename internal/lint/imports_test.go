package lint

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// coreTypes are the only packages of the core that code above the node may use.
const coreTypes = "core core/forecast core/record core/wire"

// aboveNode is what the protocols and the tools around them are built with.
const aboveNode = "service/... front/... util/... " + coreTypes

// importRules lists what each folder of internal/ may import besides its own packages. The first row that matches a
// package applies. Every row refers only to rows below it, so no import runs upward. Tests may import anything.
var importRules = []struct{ folders, may string }{
	{"drill", "admin admin/health/... service/tier/s3/s3test journal/... node/secret launch/... rocketclient core"},
	{"sim", "admin/health/... standby service/tier journal/... peerwire core/..."},
	{"server", "cli/... admin/... standby/... backup/... protocol/... service/... front/... util/... node/... journal/... core/... launch"},
	{"cli", "admin/... standby/... backup/... protocol/... " + aboveNode},
	{"admin", "standby/... protocol " + aboveNode},
	{"standby/driver", "backup standby " + aboveNode},
	{"backup", "standby protocol " + aboveNode},
	{"protocol/*", "protocol " + aboveNode},
	{"protocol", aboveNode},
	{"service", "front/... util/... " + coreTypes},
	{"front/fronttest", "front core/... util/changelog"},
	{"front", "util/... " + coreTypes},
	{"standby", coreTypes},
	{"node", "journal/... peerwire core core/ordered core/pace core/clustertime core/recovery core/shard core/shard/readmem core/shard/request util/changelog util/memory util/ticks util/uptime"},
	{"journal peerwire", "core/..."},
	{"util", "core"},
	{"core launch lint rocketclient", ""},
}

// journalLayers lists the packages below journal. Each may import only earlier ones, and none may import journal.
var journalLayers = strings.Fields(`vfs overlay volume format datadir identity wal filecache index commit segment pack kept flusher
	reader writer cleaner/rewrite cleaner/compaction cleaner/reclaim cleaner/retention cleaner/collect cleaner/recycle cleaner recovery
	journaltest journaltest/rig`)

// rabbitMQLayers lists the folders of protocol/rabbitmq from the bottom up. A folder may import its own packages, and
// those of earlier layers.
var rabbitMQLayers = []string{
	"bytesize encoding mqtttopic wire",
	"client interop route topickey",
	"message topology",
	"declare",
	"acl",
	"model",
	"amqp091 amqp10 mqtt stomp stream",
	"mqttapi transfer",
	"apijson federation shovel",
	"operations",
	"schema",
	"management metrics migration",
	"setup clienttest",
}

// rabbitMQImports is allowedImports for the packages in one folder of protocol/rabbitmq.
func rabbitMQImports(folder string) string {
	layer := slices.IndexFunc(rabbitMQLayers, func(folders string) bool { return matches(folder, folders) })
	if layer < 0 {
		return ""
	}
	allowed := "protocol " + aboveNode
	for _, name := range strings.Fields(folder + " " + strings.Join(rabbitMQLayers[:layer], " ")) {
		allowed += " protocol/rabbitmq/" + name + "/..."
	}
	return allowed
}

// matches reports whether pkg matches one of the space-separated patterns. A pattern that ends in "/..." also
// matches the packages below it, and "*" matches one path element.
func matches(pkg, patterns string) bool {
	return slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool {
		if top, ok := strings.CutSuffix(pattern, "/..."); ok {
			return folderOf(pkg, top) != ""
		}
		ok, _ := path.Match(pattern, pkg)
		return ok
	})
}

// folderOf returns pkg or the parent of pkg that matches pattern, or "" if there is none.
func folderOf(pkg, pattern string) string {
	for ; pkg != "."; pkg = path.Dir(pkg) {
		if ok, _ := path.Match(pattern, pkg); ok {
			return pkg
		}
	}
	return ""
}

// allowedImports returns the patterns of what pkg may import, or "" if no rule covers pkg.
func allowedImports(pkg string) string {
	if component, ok := strings.CutPrefix(pkg, "journal/"); ok {
		layer := slices.Index(journalLayers, component)
		if layer < 0 {
			return ""
		}
		return strings.Join(append([]string{"core/..."}, journalLayers[:layer]...), " journal/")
	}
	if folder := folderOf(pkg, "protocol/rabbitmq/*"); folder != "" {
		return rabbitMQImports(path.Base(folder))
	}
	for _, r := range importRules {
		for _, folder := range strings.Fields(r.folders) {
			switch own := folderOf(pkg, folder); own {
			case "":
			case "protocol", "standby": // They must not know the packages below them, which have their own rows.
				return r.may
			default:
				return own + "/... " + r.may
			}
		}
	}
	return ""
}

// imports checks every import between the packages of internal/ against importRules.
func imports(files []*file) (bad []string) {
	const fake, fakeUsers = "front/fronttest", "front/fronttest/... protocol/kafka/kafkatest"
	for _, f := range files {
		if f.test() || !strings.HasPrefix(f.path, "internal/") {
			continue
		}
		allowed := allowedImports(f.pkg())
		if allowed == "" {
			bad = append(bad, f.path+": its package has no place in the layout")
			continue
		}
		for _, i := range f.imports() {
			if i.own && (!matches(i.path, allowed) || within(i.path, fake) && !matches(f.pkg(), fakeUsers)) {
				bad = append(bad, fmt.Sprintf("%s: %s may not import %s", f.path, f.pkg(), i.path))
			}
			if !i.own && f.pkg() == "core" && i.path != "fmt" {
				bad = append(bad, fmt.Sprintf("%s: core imports fmt alone, not %s", f.path, i.path))
			}
		}
	}
	return bad
}
