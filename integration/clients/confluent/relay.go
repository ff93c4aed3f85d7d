package main

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
)

// relay is the client of make pauses, with default settings. The type Relay of package scenarios documents its input and output.
func relay(seeds, topic, valueBytes string) error {
	size, err := strconv.Atoi(valueBytes)
	if err != nil {
		return err
	}
	producer, err := kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": seeds})
	if err != nil {
		return err
	}
	consumer, err := kafka.NewConsumer(&kafka.ConfigMap{"bootstrap.servers": seeds, "group.id": topic}) // required even without a subscription
	if err != nil {
		return err
	}
	if err := assignAll(consumer, topic); err != nil {
		return err
	}
	go printOutcomes(producer)
	go printRecords(consumer)
	keys := bufio.NewScanner(os.Stdin)
	for keys.Scan() {
		m := &kafka.Message{
			TopicPartition: kafka.TopicPartition{Topic: &topic, Partition: kafka.PartitionAny}, Key: []byte(keys.Text()), Value: make([]byte, size),
		}
		_, _ = rand.Read(m.Value) // never fails
		if err := producer.Produce(m, nil); err != nil {
			fmt.Printf("failed %s %v\n", m.Key, err)
		}
	}
	return keys.Err()
}

func assignAll(consumer *kafka.Consumer, topic string) error {
	metadata, err := consumer.GetMetadata(&topic, false, int(timeout.Milliseconds()))
	if err != nil {
		return err
	}
	var partitions []kafka.TopicPartition
	for _, p := range metadata.Topics[topic].Partitions {
		partitions = append(partitions, kafka.TopicPartition{Topic: &topic, Partition: p.ID, Offset: kafka.OffsetBeginning})
	}
	return consumer.Assign(partitions)
}

func printOutcomes(producer *kafka.Producer) {
	for event := range producer.Events() {
		switch e := event.(type) {
		case *kafka.Message:
			if e.TopicPartition.Error != nil {
				fmt.Printf("failed %s %v\n", e.Key, e.TopicPartition.Error)
			} else {
				fmt.Printf("acked %s %d %d\n", e.Key, e.TopicPartition.Partition, e.TopicPartition.Offset)
			}
		case kafka.Error:
			printError(e)
		}
	}
}

func printRecords(consumer *kafka.Consumer) {
	for {
		switch e := consumer.Poll(int(timeout.Milliseconds())).(type) {
		case *kafka.Message:
			fmt.Printf("read %s\n", e.Key)
		case kafka.Error:
			printError(e)
		}
	}
}

// printError omits lost connections. librdkafka reports them only for information, and the other clients not at all.
func printError(e kafka.Error) {
	if e.Code() != kafka.ErrTransport {
		fmt.Printf("error %v\n", e)
	}
}
