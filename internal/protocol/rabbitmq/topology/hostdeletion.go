package topology

import (
	"slices"
	"strings"

	"trine/internal/core"
	"trine/internal/front"
)

// TombstonePrefix is followed by the name of a deleted virtual host whose contents have yet to be removed. Backups and
// standby links omit it, so that it cannot affect another cluster.
const TombstonePrefix = "cluster/deleted-vhosts/"

// The prefixes that are followed by a virtual host and a slash.
var (
	hostSettings  = []string{policyPrefix, operatorPrefix, settingPrefix} // deleted together with it
	hostStreams   = []string{StreamPrefix, delayPrefix, historyPrefix, RetainedPrefix}
	hostDocuments = []string{bindingPrefix, exchangePrefix}
)

// TombstoneKey returns the key of a virtual host's tombstone.
func TombstoneKey(name string) string { return TombstonePrefix + escape(name) }

// TombstoneHost is the inverse of TombstoneKey.
func TombstoneHost(key string) string { return unescape(strings.TrimPrefix(key, TombstonePrefix)) }

// RemoveHost deletes a virtual host with its limits, policies and parameters. It leaves a tombstone for the rest, which
// can be too much for one transaction.
func RemoveHost(tx *front.Tx, name string) {
	if name == FirstHost {
		tx.Apply(PutHost(name, HostDoc{Removed: true}))
	} else {
		tx.Delete(hostKey(name))
	}
	tx.Delete(limitKey(name))
	for _, prefix := range hostSettings {
		for _, d := range tx.List(prefix + escape(name) + "/") {
			tx.Delete(d.Key)
		}
	}
	MarkHostDeleted(tx, name)
}

// MarkHostDeleted stores the tombstone of a virtual host.
func MarkHostDeleted(tx *front.Tx, name string) { tx.Put(TombstoneKey(name), []byte("{}")) }

// HostContents returns the changes that delete up to n objects in a virtual host. It reads the metadata itself, because a
// View is incomplete while its node starts.
func HostContents(c front.Core, name string, n int) (changes []core.Change) {
	full := func(c core.Change) bool {
		changes = append(changes, c)
		return len(changes) >= n
	}
	for _, s := range HostStreams(c, name) {
		if full(core.Change{Stream: s.Name, IfID: s.ID}) {
			return changes
		}
	}
	for _, prefix := range slices.Concat(hostDocuments, hostSettings) { // an earlier release may have added settings
		for _, d := range c.Cluster().List(prefix + escape(name) + "/") {
			if full(core.Change{Key: d.Key}) {
				return changes
			}
		}
	}
	if _, exists := c.Cluster().Get(limitKey(name)); exists && full(core.Change{Key: limitKey(name)}) {
		return changes
	}
	for _, s := range c.Streams().List(remnantPrefix) { // they would forward dead letters into a new virtual host
		host, _, isQueue := CutName(core.OriginalName(s.Name), StreamPrefix)
		if isQueue && host == name && full(core.Change{Stream: s.Name, IfID: s.ID}) {
			return changes
		}
	}
	return changes
}

// HostStreams returns the streams that store a virtual host's queues, and its delayed, recent and retained messages.
func HostStreams(c front.Core, name string) (all []*core.Stream) {
	for _, prefix := range hostStreams {
		all = append(all, c.Streams().List(prefix+escape(name)+"/")...)
	}
	return all
}
