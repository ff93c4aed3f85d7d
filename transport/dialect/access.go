package dialect

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/metadata"
)

// SetUserChanges adds changes that Kafka's fields cannot express: several mechanisms at once, super user status, and deleting a user with
// all credentials.
func SetUserChanges(req *kmsg.AlterUserSCRAMCredentialsRequest, changes []metadata.UserChange) {
	req.UnknownTags.Set(TagUserChanges, encodeField(changes))
}

// ReadUserChanges reads what SetUserChanges wrote; nothing if it was not called.
func ReadUserChanges(req *kmsg.AlterUserSCRAMCredentialsRequest) ([]metadata.UserChange, error) {
	body, ok := Field(&req.UnknownTags, TagUserChanges)
	if !ok {
		return nil, nil
	}
	return decodeField[[]metadata.UserChange](body)
}

// Account describes a user, without credentials.
type Account struct {
	Name       string   `json:"name"`
	Super      bool     `json:"super,omitempty"`
	Mechanisms []string `json:"mechanisms,omitempty"` // SASL mechanisms
}

// EncodeAccounts returns the body of TagAccounts.
func EncodeAccounts(all []Account) []byte { return encodeField(all) }

// DecodeAccounts reads TagAccounts.
func DecodeAccounts(b []byte) ([]Account, error) { return decodeField[[]Account](b) }

// AccessReport is the body of TagAccessReport: a node's authorization settings and its denials since startup.
type AccessReport struct {
	Mode  string   `json:"mode"`            // access.mode
	Super []string `json:"super,omitempty"` // super users from the node's configuration
	// Forgotten counts denials dropped because the table was full.
	Forgotten int64     `json:"forgotten,omitempty"`
	Refusals  []Refusal `json:"refusals,omitempty"`
	// AllowByAddress means that the hosts of ALLOW ACLs are compared as addresses, not as text.
	AllowByAddress bool `json:"allowByAddress,omitempty"`
	// AllowIfNoACL is access.allow_everyone_if_no_acl_found.
	AllowIfNoACL bool `json:"allowIfNoAcl,omitempty"`
}

// Refusal is an operation that ACLs deny, or would deny if they were enforced.
type Refusal struct {
	Principal string `json:"principal"`
	Operation int8   `json:"operation"` // Kafka's numbers
	Kind      int8   `json:"kind"`
	Name      string `json:"name"`
	Count     int64  `json:"count"`
	Last      int64  `json:"last"` // milliseconds before the response
}

// Encode returns the body of the tagged field.
func (r *AccessReport) Encode() []byte { return encodeField(r) }

// DecodeAccessReport reads TagAccessReport.
func DecodeAccessReport(b []byte) (AccessReport, error) { return decodeField[AccessReport](b) }
