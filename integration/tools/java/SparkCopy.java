import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.logging.log4j.Level;
import org.apache.logging.log4j.core.config.Configurator;
import org.apache.spark.SparkConf;
import org.apache.spark.streaming.Durations;
import org.apache.spark.streaming.api.java.JavaStreamingContext;
import org.apache.spark.streaming.kafka010.ConsumerStrategies;
import org.apache.spark.streaming.kafka010.KafkaUtils;
import org.apache.spark.streaming.kafka010.LocationStrategies;

/**
 * Prints the values of the topic numbers with Spark's direct stream. With its default settings that fails at an offset without a record.
 * Argument: seeds.
 */
public class SparkCopy {
  public static void main(String[] args) throws Exception {
    Configurator.setRootLevel(Level.WARN);
    var settings = new SparkConf().setMaster("local[2]").setAppName("copy")
        .set("spark.ui.enabled", "false").set("spark.driver.host", "127.0.0.1").set("spark.local.dir", "spark")
        .set("spark.testing.memory", "500000000"); // or it refuses the small heap
    var context = new JavaStreamingContext(settings, Durations.seconds(1));
    context.sparkContext().setLogLevel("WARN");
    Map<String, Object> consumer = Map.of(
        "bootstrap.servers", args[0], "group.id", "spark", "auto.offset.reset", "earliest", "enable.auto.commit", false,
        "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
    KafkaUtils.createDirectStream(context, LocationStrategies.PreferConsistent(),
            ConsumerStrategies.<String, String>Subscribe(List.of("numbers"), consumer))
        .map(record -> record.value())
        .foreachRDD(batch -> batch.collect().forEach(value -> System.out.println("read " + value)));
    context.start();
    try {
      context.awaitTermination();
    } catch (Exception failure) {
      failure.printStackTrace();
      System.exit(1); // Spark's threads would keep the process alive
    }
  }
}
