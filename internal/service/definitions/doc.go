// Package definitions exports a cluster's configuration as one document, and plans the changes that make a cluster match
// such a document.
//
// The document is a JSON object whose keys are sections, such as "users" or "topics". Each section belongs to one
// [Provider], which plans its changes with the same operations as the other APIs.
package definitions
