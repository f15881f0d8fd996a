// Package schema exports and imports RabbitMQ's definitions. It decodes a file into the requests of the package operations,
// and plans all of them before anything changes. Start with [PlanImport].
//
//	PlanImport       POST /api/definitions; existing queues and exchanges stay as they are
//	ImportIfChanged  --definitions at startup
//	Merge            a migration, which skips what it cannot import
//	Provider         trine definitions, which refuses what it cannot apply, and can prune
package schema
