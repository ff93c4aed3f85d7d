import java.time.Duration;
import java.util.List;
import java.util.Map;

import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** The worker that share_groups.go describes. Arguments: SEEDS NAME COUNT. */
public class Share {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of("bootstrap.servers", args[0], "group.id", args[1], "share.acknowledgement.mode", "explicit");
        try (var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            for (int left = Integer.parseInt(args[2]); left > 0; ) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    int deliveries = record.deliveryCount().orElseThrow();
                    System.out.println("delivered: " + record.value() + " " + deliveries);
                    if (record.value().endsWith("3") && deliveries == 1) {
                        consumer.acknowledge(record, AcknowledgeType.RELEASE);
                        continue;
                    }
                    consumer.acknowledge(record, record.value().endsWith("7") ? AcknowledgeType.REJECT : AcknowledgeType.ACCEPT);
                    left--;
                }
                consumer.commitSync().values().forEach(failure -> failure.ifPresent(e -> { throw e; }));
            }
        }
    }
}
