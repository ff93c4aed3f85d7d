package dialect

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
	"cordwood/fsm/partition"
)

// ImportState describes an imported topic.
type ImportState struct {
	metadata.ImportRef
	Owner    string `json:"owner"`
	Promoted bool   `json:"promoted"`
	Held     bool   `json:"held,omitempty"` // by the clock of the node that responds
}

// ImportChange claims or promotes imported topics, all or none.
type ImportChange struct {
	Topics  []metadata.ImportRef `json:"topics"`
	Promote bool                 `json:"promote"`
}

// ImportResult is the response to an ImportChange.
type ImportResult struct {
	Code    int16   `json:"code"`
	Message *string `json:"message,omitempty"`
}

// importWriter is the body of TagImportWriter.
type importWriter struct {
	Epoch int32 `json:"epoch"`
	End   int64 `json:"end,omitempty"`
}

// readJSON decodes a private field. It returns nil if the field is absent.
func readJSON[T any](tags *kmsg.Tags, tag uint32) (*T, error) {
	b, ok := Field(tags, tag)
	if !ok {
		return nil, nil
	}
	v, err := decodeField[T](b)
	if err != nil {
		return nil, err
	}
	return &v, nil
}

// SetNewImport makes a topic of CreateTopics an imported one.
func SetNewImport(tags *kmsg.Tags, i metadata.Import) { tags.Set(TagImport, encodeField(i)) }

// ReadNewImport returns what SetNewImport set, or nil.
func ReadNewImport(tags *kmsg.Tags) (*metadata.Import, error) {
	return readJSON[metadata.Import](tags, TagImport)
}

// SetImportState adds the state of its import to a topic of a DescribeConfigs response.
func SetImportState(tags *kmsg.Tags, s ImportState) { tags.Set(TagImport, encodeField(s)) }

// ReadImportState returns what SetImportState set, or nil.
func ReadImportState(tags *kmsg.Tags) (*ImportState, error) {
	return readJSON[ImportState](tags, TagImport)
}

// SetImportChange turns an IncrementalAlterConfigs request without resources into an ImportChange.
func SetImportChange(tags *kmsg.Tags, c ImportChange) { tags.Set(TagImportChange, encodeField(c)) }

// ReadImportChange returns what SetImportChange set, or nil.
func ReadImportChange(tags *kmsg.Tags) (*ImportChange, error) {
	return readJSON[ImportChange](tags, TagImportChange)
}

// SetImportResult adds the outcome of an ImportChange to the response.
func SetImportResult(tags *kmsg.Tags, r ImportResult) { tags.Set(TagImportChange, encodeField(r)) }

// ReadImportResult returns what SetImportResult set, or nil.
func ReadImportResult(tags *kmsg.Tags) (*ImportResult, error) {
	return readJSON[ImportResult](tags, TagImportChange)
}

// SetImportWriter marks a write as an importer's. Only Produce uses i.End.
func SetImportWriter(tags *kmsg.Tags, i partition.Import) {
	tags.Set(TagImportWriter, encodeField(importWriter(i)))
}

// ReadImportWriter returns what SetImportWriter set, or nil.
func ReadImportWriter(tags *kmsg.Tags) (*partition.Import, error) {
	w, err := readJSON[importWriter](tags, TagImportWriter)
	if w != nil && w.Epoch <= metadata.NoImport {
		return nil, fmt.Errorf("%w: import epoch %d", ErrMalformed, w.Epoch)
	}
	return (*partition.Import)(w), err
}
