package api

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/fsm/access"
	"cordwood/fsm/metadata"
	"cordwood/transport"
	"cordwood/transport/dialect"
)

// errACLsDisabled matches Kafka's response when it has no authorizer.
var errACLsDisabled = apiErrorf(kerr.SecurityDisabled, "ACLs are disabled: set access.mode to report or enforce on every node")

// authorizeACLRequest rejects an ACL request if ACLs are disabled or the client is not authorized.
func (h *Handlers) authorizeACLRequest(r *transport.Request, op kmsg.ACLOperation) error {
	switch {
	case !h.aclsEnabled(r):
		return errACLsDisabled
	case !h.authorizeCluster(r, op):
		return errClusterAuthorization
	}
	return nil
}

// handleDescribeACLs lists ACLs.
//
// v1 adds prefixed patterns. v3 adds users as resources.
func handleDescribeACLs(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DescribeACLsRequest)
	resp := req.ResponseKind().(*kmsg.DescribeACLsResponse)
	f := access.Filter{Principal: req.Principal, Host: req.Host, Operation: req.Operation, Permission: req.PermissionType,
		Kind: req.ResourceType, Name: req.ResourceName, Pattern: req.ResourcePatternType}
	if hasUnknown(&f) {
		return transport.Response{Close: true, Reason: "unknown-enum"}
	}
	if err := h.authorizeACLRequest(r, toDescribe); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		return body(resp)
	}
	resp.ErrorMessage = messageOrEmpty(nil)
	if _, all := dialect.Field(&req.UnknownTags, dialect.TagAccessReport); all {
		report := h.Node.Access.report()
		report.AllowByAddress = h.Metadata.Image().Level() >= metadata.MembershipLevel
		resp.UnknownTags.Set(dialect.TagAccessReport, report.Encode())
	}
	for rule := range h.Metadata.Image().AccessRules().Matching(&f) {
		n := len(resp.Resources) - 1
		if n < 0 || resp.Resources[n].ResourceType != rule.Kind || resp.Resources[n].ResourceName != rule.Name ||
			resp.Resources[n].ResourcePatternType != rule.Pattern {
			at := kmsg.NewDescribeACLsResponseResource()
			at.ResourceType, at.ResourceName, at.ResourcePatternType = rule.Kind, rule.Name, rule.Pattern
			resp.Resources, n = append(resp.Resources, at), n+1
		}
		acl := kmsg.NewDescribeACLsResponseResourceACL()
		acl.Principal, acl.Host, acl.Operation, acl.PermissionType = rule.Principal, rule.Host, rule.Operation, rule.Permission
		resp.Resources[n].ACLs = append(resp.Resources[n].ACLs, acl)
	}
	return body(resp)
}

func (p *AccessPolicy) report() *dialect.AccessReport {
	r := &dialect.AccessReport{Mode: string(p.Mode), Super: p.Super, AllowIfNoACL: p.AllowIfNoACL}
	if p.Refusals != nil {
		r.Refusals, r.Forgotten = p.Refusals()
	}
	return r
}

// hasUnknown reports whether a filter or ACL has an UNKNOWN enum value. Kafka closes the connection in that case.
func hasUnknown(f *access.Filter) bool {
	return f.Kind == kmsg.ACLResourceTypeUnknown || f.Pattern == kmsg.ACLResourcePatternTypeUnknown ||
		f.Operation == kmsg.ACLOperationUnknown || f.Permission == kmsg.ACLPermissionTypeUnknown
}

// handleCreateACLs creates ACLs. Each succeeds or fails independently; a duplicate succeeds.
func handleCreateACLs(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.CreateACLsRequest)
	respond := func(errs []error) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.CreateACLsResponse)
		for _, err := range errs {
			result := kmsg.NewCreateACLsResponseResult()
			result.ErrorCode, result.ErrorMessage = code(err), messageOrEmpty(err)
			resp.Results = append(resp.Results, result)
		}
		return resp
	}
	errorResponse := func(err error) kmsg.Response { return respond(slices.Repeat([]error{err}, len(req.Creations))) }
	for _, c := range req.Creations {
		filter := access.Filter{Kind: c.ResourceType, Pattern: c.ResourcePatternType, Operation: c.Operation, Permission: c.PermissionType}
		if hasUnknown(&filter) {
			return transport.Response{Close: true, Reason: "unknown-enum"}
		}
	}
	if err := h.authorizeACLRequest(r, toAlter); err != nil {
		return body(errorResponse(err))
	}
	errs := make([]error, len(req.Creations))
	cmd := &metadata.AlterAccessRules{}
	for i := range req.Creations {
		c := &req.Creations[i]
		rule := access.Rule{Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType, Kind: c.ResourceType,
			Name: c.ResourceName, Pattern: c.ResourcePatternType}
		if errs[i] = cmp.Or(checkUTF8(rule.Principal, rule.Name), invalidRequest(rule.CheckNew())); errs[i] == nil {
			cmd.Add = append(cmd.Add, rule)
		}
	}
	if len(cmd.Add) == 0 {
		return body(respond(errs))
	}
	return h.onController(r, defaultAdminTimeout, func(ctx context.Context) kmsg.Response {
		err := h.alterACLs(ctx, cmd)
		all := slices.Clone(errs)
		for i := range all {
			if all[i] == nil {
				all[i] = err
			}
		}
		return respond(all)
	}, errorResponse)
}

// invalidRequest maps validation errors of package access to INVALID_REQUEST.
func invalidRequest(err error) error {
	if errors.Is(err, access.ErrInvalidRule) || errors.Is(err, access.ErrInvalidQuota) {
		return apiErrorf(kerr.InvalidRequest, "%v", err)
	}
	return err
}

// alterACLs proposes an ACL change. Retries carry the same request id, so it is applied once.
func (h *Handlers) alterACLs(ctx context.Context, cmd *metadata.AlterAccessRules) error {
	cmd.Request = requestID(ctx)
	_, err := h.propose(ctx, cmd)
	return err
}

// handleDeleteACLs deletes the ACLs that match the filters, and returns them.
func handleDeleteACLs(h *Handlers, _ context.Context, r *transport.Request) transport.Response {
	req := r.Body.(*kmsg.DeleteACLsRequest)
	respond := func(of func(f *access.Filter) ([]access.Rule, error)) kmsg.Response {
		resp := req.ResponseKind().(*kmsg.DeleteACLsResponse)
		for i := range req.Filters {
			result := kmsg.NewDeleteACLsResponseResult()
			rules, err := of(deletionFilter(&req.Filters[i]))
			result.ErrorCode, result.ErrorMessage = code(err), message(err)
			for _, rule := range rules {
				m := kmsg.NewDeleteACLsResponseResultMatchingACL()
				m.ResourceType, m.ResourceName, m.ResourcePatternType = rule.Kind, rule.Name, rule.Pattern
				m.Principal, m.Host, m.Operation, m.PermissionType = rule.Principal, rule.Host, rule.Operation, rule.Permission
				result.MatchingACLs = append(result.MatchingACLs, m)
			}
			resp.Results = append(resp.Results, result)
		}
		return resp
	}
	errorResponse := func(err error) kmsg.Response {
		return respond(func(*access.Filter) ([]access.Rule, error) { return nil, err })
	}
	for i := range req.Filters {
		if hasUnknown(deletionFilter(&req.Filters[i])) {
			return transport.Response{Close: true, Reason: "unknown-enum"}
		}
	}
	if err := h.authorizeACLRequest(r, toAlter); err != nil {
		return body(errorResponse(err))
	}
	return h.onController(r, defaultAdminTimeout, func(ctx context.Context) kmsg.Response {
		rules := h.Metadata.Image().AccessRules()
		cmd := &metadata.AlterAccessRules{}
		for i := range req.Filters {
			cmd.Remove = slices.AppendSeq(cmd.Remove, rules.Matching(deletionFilter(&req.Filters[i])))
		}
		if len(cmd.Remove) > 0 {
			if err := h.alterACLs(ctx, cmd); err != nil {
				return errorResponse(err)
			}
		}
		return respond(func(f *access.Filter) ([]access.Rule, error) { return slices.Collect(rules.Matching(f)), nil })
	}, errorResponse)
}

func deletionFilter(f *kmsg.DeleteACLsRequestFilter) *access.Filter {
	return &access.Filter{Principal: f.Principal, Host: f.Host, Operation: f.Operation, Permission: f.PermissionType, Kind: f.ResourceType,
		Name: f.ResourceName, Pattern: f.ResourcePatternType}
}
