package faultcmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cordwood/cmd/cordwood/internal/cli"
	"cordwood/integration/dev"
)

// faultTimeout is above the time that `cordwood dev` allows for an action or a recovery. --timeout overrides it.
const faultTimeout = 40 * time.Second

type faultsView struct {
	APIVersion string      `json:"apiVersion"`
	Faults     []dev.Fault `json:"faults"`
}

func (v *faultsView) Table(w io.Writer, _ bool) {
	fmt.Fprintln(w, "ID\tACTION\tMATCH\tMATCHED\tFIRED\tACTIVE\tDETAIL")
	for _, f := range v.Faults {
		partition := ""
		if f.Partition != nil {
			partition = strconv.Itoa(int(*f.Partition))
		}
		match := pairs("api", f.API, "topic", f.Topic, "partition", partition, "group", f.Group, "transactional-id", f.TransactionalID,
			"client-id", f.ClientID, "nth", positive(f.Nth))
		detail := pairs("error", f.Error, "delay", f.Delay, "count", positive(f.Count), "duration", f.Duration, "node", positive(f.Node),
			"failure", f.Failure)
		fmt.Fprintf(w, "%d\t%s\t%s\t%d\t%d\t%s\t%s\n", f.ID, f.Action, cli.Dash(match), f.Matched, f.Fired, cli.YesNo(f.Active), cli.Dash(detail))
	}
}

// pairs formats alternating names and values, without the empty values.
func pairs(namesAndValues ...string) string {
	var all []string
	for i := 0; i < len(namesAndValues); i += 2 {
		if value := namesAndValues[i+1]; value != "" {
			all = append(all, namesAndValues[i]+"="+value)
		}
	}
	return strings.Join(all, " ")
}

// positive formats n, or returns "" for 0.
func positive(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

func (v *faultsView) Names() (ids []string) {
	for _, f := range v.Faults {
		ids = append(ids, strconv.Itoa(f.ID))
	}
	return ids
}

// faultAPI is a client of the fault API of `cordwood dev`.
type faultAPI struct {
	app *cli.App
	url string // --url
}

// NewFaultCommand returns the fault command.
func NewFaultCommand(a *cli.App) *cobra.Command {
	api := &faultAPI{app: a}
	byID := func(use, short, method string) *cobra.Command {
		return a.Shaped(&cobra.Command{
			Use: use, Short: short, Args: cli.Takes(0, 1, "at most one fault id"),
			RunE: func(cmd *cobra.Command, args []string) error {
				if len(args) == 1 && args[0] == "" {
					return cli.Usage("the fault id is empty")
				}
				return api.show(cmd, method, strings.Join(args, ""), nil)
			},
		}, faultsView{})
	}
	cmd := cli.Group("fault", "Inject faults into a running cordwood dev", nil, newFaultAddCommand(api),
		byID("list [ID]", "Show faults and how often each has fired", http.MethodGet),
		byID("clear [ID]", "Remove one fault or all, and wait until their nodes have recovered", http.MethodDelete))
	for _, sub := range cmd.Commands() {
		sub.Flags().StringVar(&api.url, "url", "",
			fmt.Sprintf("Base URL of the fault API (%s; default http://127.0.0.1:%d)", devURLVariable, devAPIPort))
	}
	return cmd
}

func newFaultAddCommand(api *faultAPI) *cobra.Command {
	var s dev.Spec
	var partition int32
	cmd := &cobra.Command{
		Use:   "add ACTION",
		Short: "Add a fault",
		Long: `Add a fault. These actions apply to the next request that matches:
  error              return --error; needs --api
  delay              hold the request for --delay
  drop-response      apply the request, then close the connection instead of responding
  close              close the connection without applying the request

These happen at once, or with --api just before the matching request is served:
  rebalance, expire-member                                  of --group
  fence-producer                                            of --transactional-id
  kill-leader, pause-leader, isolate-leader                 of --topic and --partition, for --duration (10s)
  kill-coordinator, pause-coordinator, isolate-coordinator  of --group or --transactional-id, for --duration (10s)`,
		Example: `  cordwood fault add error --api Produce --topic orders --error NOT_ENOUGH_REPLICAS --count 3
  cordwood fault add kill-leader --topic orders --api Produce --nth 5`,
		Args:      cli.Takes(1, 1, "an action: "+strings.Join(dev.Actions(), ", ")),
		ValidArgs: dev.Actions(),
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.Action = args[0]; cmd.Flags().Changed("partition") {
				s.Partition = &partition
			}
			return api.show(cmd, http.MethodPost, "", &s)
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.API, "api", "", "Match requests of this API, such as Produce")
	f.StringVar(&s.Topic, "topic", "", "Match this topic")
	f.Int32Var(&partition, "partition", 0, "Match this partition")
	f.StringVar(&s.Group, "group", "", "Match this consumer group")
	f.StringVar(&s.TransactionalID, "transactional-id", "", "Match this transactional id")
	f.StringVar(&s.ClientID, "client-id", "", "Match this client id")
	f.IntVar(&s.Nth, "nth", 0, "Start with the n-th matching request")
	f.IntVar(&s.Count, "count", 0, "How often to fire (default: once, or without limit during --duration)")
	f.StringVar(&s.Duration, "duration", "", "How long to fire, or to keep a node down")
	f.StringVar(&s.Error, "error", "", "Error to return, such as NOT_LEADER_OR_FOLLOWER")
	f.StringVar(&s.Delay, "delay", "", "How long to hold a request, or to stay silent before drop-response closes")
	return api.app.Shaped(cmd, faultsView{})
}

// show sends a request and prints the faults in the response. id and spec may be empty.
func (api *faultAPI) show(cmd *cobra.Command, method, id string, spec *dev.Spec) error {
	a, timeout := api.app, faultTimeout
	if a.Watch > 0 && method != http.MethodGet {
		return cli.Usage("--watch works only with fault list")
	}
	if a.Global.Changed("timeout") {
		timeout = a.Timeout
	}
	return a.Show(cmd.Context(), &faultsView{}, func(ctx context.Context) (cli.View, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		faults, err := api.request(ctx, method, id, spec)
		if err != nil {
			return nil, err
		}
		return &faultsView{APIVersion: cli.APIVersion, Faults: faults}, nil
	})
}

var faultExitCodes = map[int]int{
	http.StatusBadRequest: cli.ExitUsage, http.StatusUnauthorized: cli.ExitUnauthorised, http.StatusNotFound: cli.ExitNotFound,
	http.StatusConflict: cli.ExitRefused,
}

func (api *faultAPI) request(ctx context.Context, method, id string, spec *dev.Spec) ([]dev.Fault, error) {
	base := cmp.Or(api.url, api.app.Variable(devURLVariable), fmt.Sprintf("http://127.0.0.1:%d", devAPIPort))
	address := strings.TrimSuffix(strings.TrimSuffix(base, "/")+"/v1/faults/"+url.PathEscape(id), "/")
	var body bytes.Buffer
	if spec != nil {
		if err := json.NewEncoder(&body).Encode(spec); err != nil {
			return nil, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, address, &body)
	if err != nil || req.URL.Scheme != "http" && req.URL.Scheme != "https" {
		return nil, cli.Usage(fmt.Sprintf("%q is not a URL such as http://127.0.0.1:%d", base, devAPIPort))
	}
	if token := api.app.Variable(devTokenVariable); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, &cli.Failure{Code: cli.ExitUnreachable, Err: err, Hint: "start cordwood dev, or name it with --url or " + devURLVariable}
	}
	defer func() { _ = resp.Body.Close() }()
	var reply struct { // one fault, a list, or a problem
		dev.Fault
		dev.FaultList
		Message string `json:"message"`
	}
	err = json.NewDecoder(resp.Body).Decode(&reply)
	switch {
	case err == nil && reply.Message != "":
		return nil, cli.NewFailure(cmp.Or(faultExitCodes[resp.StatusCode], cli.ExitOther), "%s", reply.Message)
	case err == nil && reply.ID != 0:
		return []dev.Fault{reply.Fault}, nil
	case err == nil && reply.Faults != nil:
		return reply.Faults, nil
	}
	return nil, cli.NewFailure(cli.ExitOther, "%s is not the fault API of cordwood dev: it returned %s", base, resp.Status)
}
