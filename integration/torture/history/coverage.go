package history

// Coverage says which of the requested kinds of faults took effect in a run.
type Coverage struct {
	Requested int            `json:"requested"` // kinds, with those that are impossible on the cluster
	Ran       map[string]int `json:"ran"`       // how often each kind took effect
	NotRun    []NotRun       `json:"notRun"`

	// CoveringSeconds is the estimated duration of a run with the same flags that has time for every kind. It is 0 if none lacked time.
	CoveringSeconds int `json:"coveringSeconds"`
}

// NotRun is a requested kind of fault that never took effect.
type NotRun struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}
