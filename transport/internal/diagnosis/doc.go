// Package diagnosis holds the plain values that describe a cluster, and the rules that judge them. The command line and the console both
// get their verdicts from here, so they agree.
//
// Nothing here sends a request, reads a clock or starts a goroutine. Package client collects the values, calls the rules, and gives both
// their public names. So a test of a rule needs no node: it writes the values down.
//
//	values                          rules                                  shown by
//	View, NodeFacts                 JudgeHealth (health.go, *_health.go)   cordwood health, the console's overview
//	View, NodeFacts                 ReportOf                               cordwood node info
//	Evidence                        Checklist.CheckCluster (doctor*.go)    cordwood doctor
//	Partition, Positions            SafetyOf (safety*.go)                  cordwood topic safety
//	View                            View.Leaving (drain.go)                cordwood node drain
//	GroupDiagnosis                  its Evaluate (why*.go, share_why.go)   cordwood group why
//
// acks_all.go takes the verdict on acks=all from the leaders. advice.go says for each health reason what it means and what to do.
//
// Missing evidence gives "unknown", never "ok": a value that could not be fetched is -1 or absent, and the rule that needs it says so.
//
// The types that package client has an alias for are public, with all their exported fields and methods. Their JSON tags are a contract
// with scripts.
package diagnosis
