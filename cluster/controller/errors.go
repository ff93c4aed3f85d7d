package controller

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"cordwood/fsm/metadata"
)

// codes maps the errors of inter-node requests to Kafka error codes. Clients never see these responses.
var codes = []struct {
	err  error
	code int16
}{
	{metadata.ErrNotController, kerr.NotController.Code},
	{metadata.ErrNoController, kerr.NotController.Code},
	{metadata.ErrOutcomeUnknown, kerr.RequestTimedOut.Code},
	{metadata.ErrStaleBrokerEpoch, kerr.StaleBrokerEpoch.Code},
	{metadata.ErrLateIncarnation, kerr.StaleBrokerEpoch.Code},
	{metadata.ErrBrokerNotRegistered, kerr.BrokerIDNotRegistered.Code},
	{metadata.ErrDuplicateBroker, kerr.DuplicateBrokerRegistration.Code},
	{metadata.ErrUnknownTopicID, kerr.UnknownTopicID.Code},
	{metadata.ErrUnknownTopic, kerr.UnknownTopicOrPartition.Code},
	{metadata.ErrUnknownPartition, kerr.UnknownTopicOrPartition.Code},
	{metadata.ErrFencedLeaderEpoch, kerr.FencedLeaderEpoch.Code},
	{metadata.ErrInvalidUpdate, kerr.InvalidUpdateVersion.Code},
	{metadata.ErrIneligibleReplica, kerr.IneligibleReplica.Code},
	{metadata.ErrInvalidRequest, kerr.InvalidRequest.Code},
	{metadata.ErrInfeasible, kerr.InvalidRegistration.Code},
	{metadata.ErrLevel, kerr.UnsupportedVersion.Code},
}

// code returns Kafka's code of an error, 0 for nil.
func code(err error) int16 {
	if err == nil {
		return 0
	}
	for _, c := range codes {
		if errors.Is(err, c.err) {
			return c.code
		}
	}
	return kerr.UnknownServerError.Code
}
