package membership

// Producer is what a connected producer says of itself.
type Producer struct {
	Client   string `json:"clientId"`
	Addr     string `json:"remoteIP"`
	Language string `json:"language"`
	Version  int    `json:"version"`
	Stamp    int64  `json:"lastUpdateTimestamp"`
}

// Member is a consumer as it says of itself.
type Member struct {
	Client            string
	Addr              string
	Language          string
	Version           int
	Type, Model, From string
	Subs              []Subscription
}

// Subscription is what a consumer wants of a topic. It is stored in the cluster metadata as JSON.
type Subscription struct {
	Topic      string   `json:"topic"`
	Expression string   `json:"expr"`
	Kind       string   `json:"kind,omitempty"`
	Version    int64    `json:"version"`
	Tags       []string `json:"tags,omitempty"`
}
