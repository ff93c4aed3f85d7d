package api

import (
	"time"

	"cordwood/fsm/txn"
	"cordwood/transport"
	"cordwood/transport/internal/traffic"
)

// connState is the handlers' per-connection state. Only the reader goroutine accesses it, so it needs no lock.
type connState struct {
	meter      *traffic.Meter // see meterOf
	recentUses *recentUses
	login      loginState
	usedLeader bool // see noteLeaderUse

	fetchSessionOpened time.Time // see limitWaitAfterRestart

	lastRejection *rejectionExpiry // of the latest Produce request in rejectedBatches; nil once it has passed

	delayedProducer *txn.Producer // the latest that waited for its previous transaction; see addAfterPreviousTxn
}

func connStateOf(c *transport.ConnInfo) *connState {
	k, _ := c.Kept.(*connState)
	if k == nil {
		k = &connState{}
		c.Kept = k
	}
	return k
}
