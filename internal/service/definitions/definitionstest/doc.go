// Package definitionstest applies and exports documents in the tests of a definitions.Provider.
package definitionstest
