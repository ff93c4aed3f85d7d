package api

import (
	"time"

	"cordwood/transport"
)

// When a partition changes its leader or epoch, franz-go replaces all of its fetch sessions. It fetches its other partitions at once, and
// adds the changed one to the next request after it has validated its position. If the others are idle, that request is 5 s away.
const (
	restartPeriod  = 2 * leaderChangeTimeout // covers a Metadata and an OffsetForLeaderEpoch request
	restartMaxWait = 250 * time.Millisecond
)

// limitWaitAfterRestart shortens the wait of a franz-go consumer that has just opened a fetch session.
func (f *fetchOp) limitWaitAfterRestart(conn *transport.ConnInfo, now time.Time) {
	if !isFranzGo(conn.SoftwareName) {
		return
	}
	state := connStateOf(conn)
	if f.req.SessionEpoch == 0 {
		state.fetchSessionOpened = now
	}
	if now.Sub(state.fetchSessionOpened) < restartPeriod {
		f.replicaReq.MaxWait = min(f.replicaReq.MaxWait, restartMaxWait)
	}
}

func isFranzGo(software string) bool { return software == "kgo" }
