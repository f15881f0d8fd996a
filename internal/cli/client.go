package cli

import "trine/internal/cli/remote"

// client asks a node of Trine's own API.
type client struct{ remote.Client }
