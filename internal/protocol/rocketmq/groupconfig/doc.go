// Package groupconfig stores the settings of consumer groups, which RocketMQ calls subscription groups, and the topics that
// they must not read. The components that deliver messages consult the [Store], and package admin changes it.
package groupconfig
