package console

import "cordwood/fsm/metadata"

// mirrorList is the response of /v1/mirrors.
type mirrorList struct {
	Mirrors []metadata.MirrorSummary `json:"mirrors"`
}

func serveMirrors(q *apiRequest) (any, error) {
	mirrors, err := q.client.MirrorSummaries(q, "")
	if err != nil {
		return nil, err
	}
	return &mirrorList{mirrors}, nil
}
