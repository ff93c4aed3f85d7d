package main

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"cordwood/integration/internal/frame"
	"cordwood/integration/internal/wait"
)

// A Step is one request and its response, with values that differ from run to run replaced by tokens.
type Step struct {
	Name    string `json:"name"`
	API     string `json:"api,omitempty"`
	Version int16  `json:"version"`
	Request string `json:"request,omitempty"` // the frame without its size, in hex, shortened if it is long
	Answer  any    `json:"answer"`            // the decoded response, or {"closed":true}, {"silent":true}
}

type scenario func(r *run)

// scenarios holds every scenario by name. Each file s…_*.go adds its own in init.
var scenarios = map[string]scenario{}

// A run executes one scenario over one connection and collects its steps.
type run struct {
	addr          string
	name          string
	steps         []Step
	conn          net.Conn
	correlationID int32
	alias         []aliasOf
	rules         map[string]*fieldRule
	wait          time.Duration   // how long to wait for a response
	extra         map[string]bool // settings that Kafka does not have: removed from the responses

	saslAddr         string // address of the listener that requires SASL
	shortSessionAddr string // the same, but SASL sessions last four seconds
	user             string // who authenticates on each new connection; "" = nobody

	advanceClock func(time.Duration) // moves the clock of the server; nil: time has to pass

	client string // the client id of requests
}

// A fieldRule says how fields with one name appear in the recorded responses of a scenario.
type fieldRule struct {
	drop, unordered, number bool
	show                    bool // although volatile has it
	token                   string
	seen                    int
}

// An aliasOf replaces a value by a token.
type aliasOf struct {
	field string // only in fields with this name; "" = in all
	value string
	token string
}

func newRun(addr, name string) *run {
	return &run{addr: addr, name: name, wait: 10 * time.Second, client: "oracle"}
}

func (r *run) play(s scenario) {
	defer func() {
		if e := recover(); e != nil {
			r.steps = append(r.steps, Step{Name: "scenario stopped", Answer: fmt.Sprint(e)})
		}
		r.close()
	}()
	s(r)
}

func (r *run) close() {
	if r.conn != nil {
		_ = r.conn.Close()
		r.conn = nil
	}
}

// reconnect closes the connection; the next request opens a new one.
func (r *run) reconnect() { r.close() }

func (r *run) dial() net.Conn {
	if r.conn == nil {
		c, err := connect(r.addr)
		if err != nil {
			panic(err)
		}
		r.conn = c
		if r.user != "" {
			r.authenticateUser()
		}
	}
	return r.conn
}

// advanceTime lets time go by.
func (r *run) advanceTime(d time.Duration) {
	if r.advanceClock == nil {
		time.Sleep(d)
		return
	}
	r.advanceClock(d)
}

// pollInterval is the usual pause between two requests that wait for a change.
const pollInterval = 30 * time.Millisecond

// poll calls done until it returns true, and reports whether that happened within limit.
func poll(limit, interval time.Duration, done func() bool) bool {
	return wait.For(context.Background(), limit, interval, func() error {
		if !done() {
			return errors.New("not yet")
		}
		return nil
	}) == nil
}

// connect connects to an address within five seconds.
func connect(addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: 5 * time.Second}
	return d.DialContext(context.Background(), "tcp", addr)
}

// topic returns a topic name that only this scenario uses.
func (r *run) topic(suffix string) string { return "oracle-" + r.name + "-" + suffix }

// aliasValue replaces value by <token> in all responses from now on, but only in fields with the given name ("" = in all). Values
// are strings, integers or ids of type [16]byte.
func (r *run) aliasValue(field string, value any, token string) {
	r.alias = append([]aliasOf{{field, render(value), "<" + token + ">"}}, r.alias...)
}

// dropAliases forgets the tokens for values of the field.
func (r *run) dropAliases(field string) {
	r.alias = slices.DeleteFunc(r.alias, func(a aliasOf) bool { return a.field == field })
}

func (r *run) rule(field string) *fieldRule {
	if r.rules == nil {
		r.rules = map[string]*fieldRule{}
	}
	if r.rules[field] == nil {
		r.rules[field] = &fieldRule{}
	}
	return r.rules[field]
}

// drop removes fields with these names from the recorded responses of this scenario.
func (r *run) drop(fields ...string) {
	for _, f := range fields {
		r.rule(f).drop = true
	}
}

// unordered sorts the lists in fields with these names, because the protocol promises no order for them.
func (r *run) unordered(fields ...string) {
	for _, f := range fields {
		r.rule(f).unordered = true
	}
}

// hide replaces every value of the field except -1, 0 and "" by the token. It is meant for times.
func (r *run) hide(field, token string) { r.rule(field).token = token }

// number replaces every different value of the field by a token of its own, numbered in the order in which they appear:
// <token 1>, <token 2>. It is meant for ids that the recorded response itself creates; aliased values keep their token.
func (r *run) number(field, token string) {
	r.rule(field).token, r.rule(field).number = token, true
}

// request sends req in version v, records the response as a step with this name and returns the decoded response. It returns nil if
// the connection was closed or no response came in time.
func (r *run) request(step string, v int16, req kmsg.Request) (resp kmsg.Response) {
	req.SetVersion(v)
	body := req.AppendTo(nil)
	recorded := len(r.steps)
	poll(r.wait, pollInterval, func() bool {
		r.steps = r.steps[:recorded]
		frame := r.header(req.Key(), v, req.IsFlexible())
		resp = r.exchange(step, req.Key(), v, append(frame, body...), req.ResponseKind())
		return !listAwaitsLoad(resp)
	})
	return resp
}

// listAwaitsLoad reports whether a list has failed because some partition of its coordinator is loading. That can happen to a scenario
// that needs no coordinator itself, when another scenario on the same broker causes the coordinator's topic to be created.
func listAwaitsLoad(resp kmsg.Response) bool {
	switch list := resp.(type) {
	case *kmsg.ListGroupsResponse:
		return list.ErrorCode == kerr.CoordinatorLoadInProgress.Code
	case *kmsg.ListTransactionsResponse:
		return list.ErrorCode == kerr.CoordinatorLoadInProgress.Code
	}
	return false
}

// requestUnrecorded is like request, without recording a step. It is meant for preparations whose responses are not under test.
func (r *run) requestUnrecorded(v int16, req kmsg.Request) kmsg.Response {
	n := len(r.steps)
	resp := r.request("set-up", v, req)
	r.steps = r.steps[:n]
	return resp
}

// unrecorded calls do and discards the steps that it records, for preparations with helpers that record steps.
func (r *run) unrecorded(do func()) {
	n := len(r.steps)
	do()
	r.steps = r.steps[:n]
}

func (r *run) header(key, v int16, flexible bool) []byte {
	r.correlationID++
	h := kbin.AppendInt16(nil, key)
	h = kbin.AppendInt16(h, v)
	h = kbin.AppendInt32(h, r.correlationID)
	h = kbin.AppendNullableString(h, &r.client)
	if flexible {
		h = append(h, 0)
	}
	return h
}

// raw sends these bytes as one request frame, adding only the size. It records the response, decoded as resp, or in hex if resp
// is nil.
func (r *run) raw(step string, frame []byte, resp kmsg.Response) kmsg.Response {
	var key, v int16 = -1, 0
	if resp != nil {
		key, v = resp.Key(), resp.GetVersion()
	}
	return r.exchange(step, key, v, frame, resp)
}

// bytesOnly sends the bytes exactly as they are and records what happens within a second: the connection is closed, nothing
// comes, or the bytes of a response.
func (r *run) bytesOnly(step string, b []byte) {
	r.close()
	c := r.dial()
	_, _ = c.Write(b) // if the server has already closed the connection, the read below reports it
	_ = c.SetReadDeadline(time.Now().Add(time.Second))
	buf := make([]byte, 256)
	n, err := c.Read(buf)
	r.record(Step{Name: step, Request: truncatedHex(b), Answer: outcome(buf[:n], err)})
	r.close()
}

func outcome(b []byte, err error) any {
	var ne net.Error
	switch {
	case len(b) > 0:
		return map[string]any{"bytes": hex.EncodeToString(b)}
	case errors.As(err, &ne) && ne.Timeout():
		return map[string]any{"silent": true}
	default:
		return map[string]any{"closed": true}
	}
}

const (
	maxFrameBytes       = 100 << 20
	responseHeaderBytes = frame.SizeBytes + 4 // the size and the correlation id
)

func (r *run) exchange(step string, key, v int16, request []byte, resp kmsg.Response) kmsg.Response {
	c := r.dial()
	_ = c.SetDeadline(time.Now().Add(r.wait))
	st := Step{Name: step, Version: v, Request: truncatedHex(request)}
	if key >= 0 {
		st.API = kmsg.NameForKey(key)
	}
	if _, err := c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)); err != nil {
		st.Answer = map[string]any{"closed": true}
		r.record(st)
		r.close()
		return nil
	}
	b, err := frame.Read(c, maxFrameBytes)
	if err != nil {
		st.Answer = outcome(nil, err)
		if len(b) >= frame.SizeBytes {
			st.Answer = map[string]any{"cut": true}
		}
		r.record(st)
		r.close()
		return nil
	}
	b = b[frame.SizeBytes:]
	if resp == nil {
		st.Answer = map[string]any{"bytes": hex.EncodeToString(b)}
		r.record(st)
		return nil
	}
	body := b[4:]
	if resp.IsFlexible() && resp.Key() != 18 {
		body = body[1:]
	}
	// An ApiVersions request in an unknown version is answered in version 0.
	if resp.Key() == 18 && len(body) >= 2 && binary.BigEndian.Uint16(body) == 35 {
		resp.SetVersion(0)
	}
	if err := resp.ReadFrom(body); err != nil {
		st.Answer = map[string]any{"undecodable": err.Error(), "bytes": truncatedHex(b)}
		r.record(st)
		return nil
	}
	st.Answer = r.normalize("", reflect.ValueOf(resp).Elem())
	r.record(st)
	return resp
}

func (r *run) record(s Step) { r.steps = append(r.steps, s) }

func truncatedHex(b []byte) string {
	if len(b) > 4096 {
		return hex.EncodeToString(b[:4096]) + "..."
	}
	return hex.EncodeToString(b)
}

func render(v any) string {
	switch v := v.(type) {
	case [16]byte:
		return hex.EncodeToString(v[:])
	case []byte:
		return base64.StdEncoding.EncodeToString(v)
	}
	return fmt.Sprint(v)
}

// volatile are the fields whose values say nothing about the behaviour of the server. They are removed.
var volatile = map[string]bool{"ThrottleMillis": true, "UnknownTags": true, "Version": true, "Host": true, "Port": true,
	"ClusterID": true, "ClientHost": true, "CurrentLeaderTimestamp": true, "FinalizedFeaturesEpoch": true, "LogDir": true, "Dir": true}

// text are the fields with free text. They become "<text>".
var text = map[string]bool{"ErrorMessage": true, "Documentation": true}

// normalize turns a decoded response into JSON data, without volatile fields and with tokens for aliased values.
func (r *run) normalize(field string, v reflect.Value) any {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return nil
		}
		return r.normalize(field, v.Elem())
	case reflect.Struct:
		m := map[string]any{}
		t := v.Type()
		for i := 0; i < t.NumField(); i++ {
			n := t.Field(i).Name
			rule := r.rules[n]
			if !t.Field(i).IsExported() || volatile[n] && (rule == nil || !rule.show) || rule != nil && rule.drop {
				continue
			}
			m[n] = r.normalize(n, v.Field(i))
		}
		return m
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			if v.IsNil() {
				return nil
			}
			if field == "RecordBatches" || field == "Records" {
				return batches(v.Bytes())
			}
			return r.token(field, base64.StdEncoding.EncodeToString(v.Bytes()))
		}
		if v.IsNil() {
			return nil
		}
		l := make([]any, 0, v.Len())
		for i := 0; i < v.Len(); i++ {
			e := r.normalize(field, v.Index(i))
			if m, ok := e.(map[string]any); ok && field == "Configs" && r.extra[fmt.Sprint(m["Name"])] {
				continue
			}
			l = append(l, e)
		}
		if rule := r.rules[field]; rule != nil && rule.unordered {
			sort.SliceStable(l, func(i, j int) bool { return sortKey(l[i]) < sortKey(l[j]) })
		}
		return l
	case reflect.Array:
		b := make([]byte, v.Len())
		for i := range b {
			b[i] = byte(v.Index(i).Uint())
		}
		if strings.Trim(string(b), "\x00") == "" {
			return "0"
		}
		return r.token(field, hex.EncodeToString(b))
	case reflect.String:
		s := v.String()
		if text[field] {
			return "<text>"
		}
		return r.token(field, s)
	case reflect.Bool:
		return v.Bool()
	default:
		s := fmt.Sprint(v.Interface())
		if v.CanInt() { // kmsg prints enumerations as words
			s = fmt.Sprint(v.Int())
		}
		if v.CanFloat() {
			s = strconv.FormatFloat(v.Float(), 'f', -1, 64)
		}
		if t := r.token(field, s); t != s {
			return t
		}
		return json.Number(s)
	}
}

// token returns the token for a value of a field, or the value itself if it has none.
func (r *run) token(field, s string) string {
	for _, a := range r.alias {
		if (a.field == "" || a.field == field) && a.value == s {
			return a.token
		}
	}
	rule := r.rules[field]
	if rule == nil || rule.token == "" || s == "-1" || s == "0" || s == "" {
		return s
	}
	if !rule.number {
		return "<" + rule.token + ">"
	}
	rule.seen++
	token := fmt.Sprintf("%s %d", rule.token, rule.seen)
	r.aliasValue(field, s, token)
	return "<" + token + ">"
}

// sortKey returns the key by which elements of unordered lists are sorted: first the fields that name the element.
func sortKey(v any) string {
	if m, ok := v.(map[string]any); ok {
		return fmt.Sprint(m["Topic"], m["TopicID"], m["Partition"], m["Name"], m)
	}
	return fmt.Sprint(v)
}

// batches lists the header fields of record batches that clients rely on.
func batches(b []byte) any {
	l := []any{}
	for len(b) > 0 {
		n := 0
		if len(b) >= 61 {
			n = int(binary.BigEndian.Uint32(b[8:])) + 12
		}
		if n > len(b) || n < 61 {
			l = append(l, map[string]any{"incomplete": len(b)})
			break
		}
		l = append(l, map[string]any{
			"base": int64(binary.BigEndian.Uint64(b)), "epoch": int32(binary.BigEndian.Uint32(b[12:])), "magic": b[16],
			"attrs": binary.BigEndian.Uint16(b[21:]), "lastDelta": int32(binary.BigEndian.Uint32(b[23:])),
			"pidSet": int64(binary.BigEndian.Uint64(b[43:])) >= 0, "pepoch": int16(binary.BigEndian.Uint16(b[51:])),
			"seq": int32(binary.BigEndian.Uint32(b[53:])), "count": int32(binary.BigEndian.Uint32(b[57:])), "bytes": n})
		b = b[n:]
	}
	return l
}
