package sim

import "os"

func init() { alwaysSharded = os.Getenv("SIM_SHARDS") != "" }
