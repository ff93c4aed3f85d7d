package scenarios

// Report is the result of a run. Its JSON form is a contract.
type Report struct {
	Rate       float64  `json:"rate"` // records per second, of each row
	SizeBytes  int      `json:"sizeBytes"`
	Seconds    float64  `json:"seconds"` // of each fault
	Durability string   `json:"durability"`
	StepMillis float64  `json:"stepMillis"` // of the timelines
	Scenarios  []Result `json:"scenarios"`
}

// Result is one scenario. Its times count from its first record.
type Result struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	// Error says why the scenario could not be run or its fault not be verified. It then has no rows.
	Error string `json:"error,omitempty"`

	Voters     int      `json:"voters"`
	Controller int      `json:"controller"` // this and the leader: before the fault
	Leader     int      `json:"leader"`
	FaultNodes []int    `json:"faultNodes"` // slowed, frozen or killed by the fault
	Permanent  bool     `json:"permanent"`  // the fault was not repaired
	Evidence   []string `json:"evidence"`   // observations that verify the fault
	// The measured window: from the injection of the fault to its repair.
	FromMillis float64 `json:"fromMillis"`
	ToMillis   float64 `json:"toMillis"`
	// Warnings name what happened beside the fault, such as a cluster that did not recover.
	Warnings []string `json:"warnings"`
	Rows     []Row    `json:"rows"`
}

// Row is one variant in one scenario.
type Row struct {
	Rule     string `json:"rule"` // acks=1, quorum or isr
	Replicas int    `json:"replicas"`
	MinISR   int    `json:"minISR"`
	Topic    string `json:"topic"`

	Records      int `json:"records"` // due in the whole scenario
	Acknowledged int `json:"acknowledged"`

	// Latency of the records that were due in the measured window. Nil: the record of that rank was never acknowledged.
	P50 *float64 `json:"p50Millis"`
	P99 *float64 `json:"p99Millis"`
	Max *float64 `json:"maxMillis"`

	LongestOutage Outage   `json:"longestOutage"` // of those that overlap the measured window
	Outages       []Outage `json:"outages"`       // of at least 200 ms, in the whole scenario

	Lost          *int   `json:"lost"`       // acknowledged records that no longer exist; nil: unknown
	Unreadable    int    `json:"unreadable"` // acknowledged records that could not be checked
	UnknownReason string `json:"unknownReason,omitempty"`

	StoredBytes int64 `json:"storedBytes"` // segments on all disks, at the end
	// The partition near the end of the measured window.
	Leader int   `json:"leader"` // -1: none
	ISR    []int `json:"isr"`

	Timeline []Step `json:"timeline"`
}

// Outage is a time in which a record was due and no acknowledgement arrived.
type Outage struct {
	FromMillis float64 `json:"fromMillis"`
	Millis     float64 `json:"millis"`
	Resumed    bool    `json:"resumed"` // false: it outlasted the scenario
}

// Step describes the records that were due in one step of a timeline.
type Step struct {
	Records      int     `json:"records"`
	Acknowledged int     `json:"acknowledged"`
	Lost         int     `json:"lost"`
	MaxMillis    float64 `json:"maxMillis"` // highest latency of the acknowledged ones
}

// Complete reports whether every scenario was measured.
func (r *Report) Complete() bool {
	for _, s := range r.Scenarios {
		if s.Error != "" {
			return false
		}
	}
	return true
}
