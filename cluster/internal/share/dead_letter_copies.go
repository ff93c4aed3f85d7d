package share

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/metadata"
	"cordwood/logstore/record"
)

// omittedHeader says why a letter lacks the key and value that its group's configs ask for.
const (
	omittedHeader    = "__dlq.errors.copy.omitted"
	omittedTooLarge  = "the record is too large for the dead-letter topic"
	omittedForbidden = "the user who configured the dead letters may not read the topic"
)

// maxUncompressedLetters bounds an uncompressed batch. A record may expand beyond the size of a request, which no node would respond to.
const maxUncompressedLetters = 1 << 20

// mayCopy reports whether p's dead letters get keys and values, and what an operator should know about that. The ACLs are evaluated now,
// not when the configs were set, because the members choose the topics.
func (p *sharePartition) mayCopy(settings metadata.ShareSettings) (allowed bool, warning string) {
	const fix = "set " + metadata.SettingDeadLetterCopy + "=true again, by itself, as a user who may read the group's topics"
	mayRead := p.g.m.opt.MayRead
	switch {
	case !settings.DeadLetterCopy || settings.DeadLetterTopic == "":
		return false, ""
	case mayRead == nil:
		return true, ""
	case settings.DeadLetterAuthor == "":
		return true, "keys and values are copied without a check of ACLs, because it is unknown who configured that: " + fix
	case mayRead(settings.DeadLetterAuthor, settings.DeadLetterAuthorHost, p.topic):
		return true, ""
	}
	return false, fmt.Sprintf("keys and values are omitted, because %s configured them and lacks Read on %s: grant that, or %s",
		settings.DeadLetterAuthor, p.topic, fix)
}

func (w *letterWriter) warnAboutCopies(reason string) {
	g := w.p.g
	if suppressed, ok := g.m.logLimit.Pass("copies "+g.name, time.Now()); ok {
		g.log.Warn("the copies in dead letters need attention", "topic", w.p.topic, "partition", w.p.id.Partition, "reason", reason,
			"suppressed", suppressed)
	}
}

func refusesContent(err error) bool {
	return errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) || errors.Is(err, kerr.InvalidRecord)
}

// produceSmaller writes a letter that the topic has refused: compressed, as its record may have been, or else without the copy.
func (w *letterWriter) produceSmaller(l letter) error {
	for _, codec := range []int8{record.CodecGzip, record.CodecZstd} {
		if err := w.produce([]letter{l}, codec); !refusesContent(err) {
			return err
		}
	}
	l.record = withoutCopy(l.record, omittedTooLarge)
	err := w.produce([]letter{l}, record.CodecNone)
	if err == nil {
		w.warnAboutCopies(fmt.Sprintf("the letter for offset %d has no key and value: %s", l.offset, omittedTooLarge))
	}
	return err
}

func withoutCopy(r record.NewRecord, reason string) record.NewRecord {
	r.Key, r.Value = nil, nil
	r.Headers = append(slices.Clip(r.Headers), [2][]byte{[]byte(omittedHeader), []byte(reason)})
	return r
}

func encodeLetters(letters []letter, codec int8) ([]byte, error) {
	records := make([]record.NewRecord, len(letters))
	for i := range letters {
		records[i] = letters[i].record
	}
	batch := record.NewBatch(0, records...)
	switch {
	case codec == record.CodecNone && len(batch) > maxUncompressedLetters:
		return nil, kerr.MessageTooLarge
	case codec == record.CodecNone:
		return batch, nil
	}
	compressed, err := record.Compress(nil, codec, batch[record.HeaderSize:])
	if err != nil {
		return nil, err
	}
	h := record.NewHeader(0, records)
	h.Attributes |= int16(codec)
	return record.AppendBatch(nil, h, compressed), nil
}
