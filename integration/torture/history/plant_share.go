package history

// shareRecord adds a record that the final read has found, and the events of the share group about it.
func (p *planter) shareRecord(events ...ShareEvent) bool {
	t := p.tail()
	record := t.records(1)[0]
	t.do(0, 0, 1, sendOf(record))
	t.do(1, 2, 3, pollOf(record))
	p.h.Ops[len(p.h.Ops)-1].Final = true
	for i, e := range events {
		e.Key, e.Offset, e.Start, e.End = record.Key, record.Offset+e.Offset, t.start, t.start+1
		if e.What == Delivery {
			e.Value, e.Process, e.Deliveries = record.Value, i, 1
		}
		p.h.Shares = append(p.h.Shares, e)
	}
	return true
}

func (p *planter) shareSkipped() bool { return p.shareRecord(ShareEvent{What: Drained, Offset: 1}) }

func (p *planter) deadLetterLost() bool {
	return p.shareRecord(ShareEvent{What: Delivery, Ack: Reject, Type: OK}, ShareEvent{What: Drained, Offset: 1})
}

func (p *planter) shareFinishedTwice() bool {
	accepted := ShareEvent{What: Delivery, Ack: Accept, Type: OK}
	return p.shareRecord(accepted, accepted)
}

func (p *planter) shareLockedTwice() bool {
	return p.shareRecord(ShareEvent{What: Delivery}, ShareEvent{What: Delivery})
}

func (p *planter) shareStartBack() bool {
	return p.shareRecord(ShareEvent{What: StartOffset, Offset: 1}, ShareEvent{What: StartOffset})
}

func (p *planter) shareOutOfOrder() bool {
	t := p.tail()
	records := t.records(2)
	for i, record := range records {
		t.do(0, 2*i, 2*i+1, sendOf(record))
		p.h.Shares = append(p.h.Shares, ShareEvent{
			What: Delivery, Key: record.Key, Offset: record.Offset, Value: record.Value, Start: t.start, End: t.start + 1, Process: i,
			Deliveries: 1, Ack: Accept, Type: OK, RecordKey: "planted",
		})
	}
	t.do(1, 4, 5, pollOf(records...))
	return true
}
