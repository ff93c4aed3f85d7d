import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The client of make pauses, with default settings. The type Relay of package scenarios documents its arguments, input and output. */
public class Relay {
  public static void main(String[] args) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", args[0]);
    var topic = args[1];
    var size = Integer.parseInt(args[2]);
    new Thread(() -> consume(config, topic)).start();
    var producer = new KafkaProducer<>(config, new StringSerializer(), new ByteArraySerializer());
    var random = new Random();
    new BufferedReader(new InputStreamReader(System.in)).lines().forEach(key -> {
      var value = new byte[size];
      random.nextBytes(value);
      producer.send(new ProducerRecord<>(topic, key, value), (written, error) -> {
        if (error != null) {
          System.out.println("failed " + key + " " + error);
        } else {
          System.out.println("acked " + key + " " + written.partition() + " " + written.offset());
        }
      });
    });
    System.exit(0);
  }

  static void consume(Map<String, Object> config, String topic) {
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer());
    var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
    consumer.assign(partitions);
    partitions.forEach(p -> consumer.seek(p, 0));
    while (true) {
      try {
        consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println("read " + record.key()));
      } catch (KafkaException e) {
        System.out.println("error " + e);
      }
    }
  }
}
