// Package definitions implements trine definitions. It converts between YAML and the JSON of the HTTP API, and reads
// password files. The node does all the planning; see package service/definitions.
package definitions
