package examples;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;

/** The partition is revoked half way through a batch. The rest of the batch must be delivered again. */
class RebalanceTest extends FaultTestBase implements ConsumerRebalanceListener {
  final Deque<ConsumerRecord<String, String>> queue = new ArrayDeque<>();
  boolean revoked;

  @Override public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

  @Override public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    queue.clear(); // the rest is the next owner's
    revoked = true;
  }

  @Test
  void rebalanceInMidBatch() throws Exception {
    var processed = new StringBuilder();
    try (var producer = newProducer(Map.of()); var consumer = newConsumer(Map.of("group.id", name, "heartbeat.interval.ms", 100))) {
      produce(producer, DIGITS);
      consumer.subscribe(List.of(name), this);
      while (processed.indexOf("end") < 0) {
        consumer.poll(POLL).forEach(queue::add);
        if (queue.isEmpty()) continue;
        if (WRONG) consumer.commitSync();
        var record = queue.remove();
        processed.append(record.value());
        if (!WRONG) consumer.commitSync(Map.of(new TopicPartition(name, 0), new OffsetAndMetadata(record.offset() + 1)));
        if (processed.length() == 5) {
          cordwood.inject(Map.of("action", "rebalance", "group", name));
          while (!revoked) consumer.poll(POLL).forEach(queue::add); // slow processing: keep polling until the revocation
          produce(producer, List.of("end"));
        }
      }
    }
    assertEquals("0123456789end", processed.toString(), "records were skipped");
  }
}
