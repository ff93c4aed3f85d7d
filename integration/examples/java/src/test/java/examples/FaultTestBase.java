package examples;

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Timeout;

/** Uses the cluster of {@code cordwood dev --nodes 3 -- mvn test}, or else starts one with Testcontainers. */
@Timeout(120)
abstract class FaultTestBase {
  /** Puts a typical mistake into each example, which must then fail. */
  static final boolean WRONG = System.getenv("WRONG_CLIENT") != null;

  static final List<String> DIGITS = List.of("0123456789".split(""));
  static final Duration POLL = Duration.ofMillis(50);
  static final Cordwood cordwood = System.getenv("CORDWOOD_DEV_URL") == null
      ? new CordwoodContainer().connect()
      : new Cordwood(System.getenv("KAFKA_BOOTSTRAP_SERVERS"), System.getenv("CORDWOOD_DEV_URL"), System.getenv("CORDWOOD_DEV_TOKEN"));

  /** Of this test's topic, group and transactional id. */
  final String name = "test-" + UUID.randomUUID();

  @AfterEach
  void clearFaults() {
    cordwood.call("DELETE", "/v1/faults", null);
  }

  static KafkaProducer<String, String> newProducer(Map<String, Object> settings) {
    return new KafkaProducer<>(config(settings), new StringSerializer(), new StringSerializer());
  }

  static KafkaConsumer<String, String> newConsumer(Map<String, Object> settings) {
    var config = config(settings);
    config.putAll(Map.of("auto.offset.reset", "earliest", "enable.auto.commit", false, "fetch.max.wait.ms", 100));
    return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
  }

  private static Map<String, Object> config(Map<String, Object> settings) {
    var config = new HashMap<>(settings);
    config.put("bootstrap.servers", cordwood.bootstrapServers());
    return config;
  }

  /** Sends records one by one, and waits until the producer reports each as delivered. */
  void produce(KafkaProducer<String, String> producer, List<String> values) throws Exception {
    for (var value : values) {
      producer.send(new ProducerRecord<>(name, value)).get();
    }
  }

  /** Returns the values in the topic. It finds the end by appending a record. */
  List<String> readAll(String isolation) throws Exception {
    var values = new ArrayList<String>();
    try (var producer = newProducer(Map.of()); var consumer = newConsumer(Map.of("isolation.level", isolation))) {
      produce(producer, List.of("end"));
      consumer.assign(List.of(new TopicPartition(name, 0)));
      while (!values.contains("end")) {
        consumer.poll(POLL).forEach(record -> values.add(record.value()));
      }
    }
    return values.subList(0, values.indexOf("end"));
  }
}
