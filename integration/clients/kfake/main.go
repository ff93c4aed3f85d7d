// Command kfake runs kfake, franz-go's broker in memory, which the benchmarks use as a baseline. It prints its address and serves until
// standard input ends.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"

	"github.com/twmb/franz-go/pkg/kfake"
)

const (
	topic      = "bench"
	partitions = 6
)

func main() {
	brokers := flag.Int("brokers", 1, "number of brokers")
	flag.Parse()
	if err := run(*brokers); err != nil {
		fmt.Fprintln(os.Stderr, "kfake:", err)
		os.Exit(1)
	}
}

func run(brokers int) error {
	c, err := kfake.NewCluster(kfake.NumBrokers(brokers), kfake.SeedTopics(partitions, topic))
	if err != nil {
		return err
	}
	defer c.Close()
	fmt.Println(c.ListenAddrs()[0])
	_, err = io.Copy(io.Discard, os.Stdin)
	return err
}
