import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

/**
 * Counts the words of the topic lines, and writes every step of a count to the topic counts. Arguments: seeds, directory, and any
 * number of configs as KEY=VALUE.
 */
class WordCount {
  public static void main(String[] args) {
    var text = Serdes.String();
    var builder = new StreamsBuilder();
    builder.<String, String>stream("lines")
        .flatMapValues(line -> List.of(line.split(" ")))
        .groupBy((key, word) -> word, Grouped.with("counts", text, text))
        .count(Materialized.with(text, Serdes.Long()))
        .toStream()
        .mapValues(String::valueOf)
        .to("counts", Produced.with(text, text));
    var settings = new HashMap<String, Object>(Map.ofEntries(
        Map.entry("application.id", "words"),
        Map.entry("bootstrap.servers", args[0]),
        Map.entry("processing.guarantee", Boolean.getBoolean("eos") ? "exactly_once_v2" : "at_least_once"),
        Map.entry("state.dir", args[1]),
        Map.entry("default.key.serde", Serdes.StringSerde.class),
        Map.entry("default.value.serde", Serdes.StringSerde.class),
        Map.entry("statestore.cache.max.bytes", 0), // write each step
        Map.entry("commit.interval.ms", 500),
        Map.entry("repartition.purge.interval.ms", 2000),
        Map.entry("session.timeout.ms", 6000),
        Map.entry("heartbeat.interval.ms", 1000)));
    for (var config : List.of(args).subList(2, args.length)) {
      var pair = config.split("=", 2);
      settings.put(pair[0], pair[1]);
    }
    new KafkaStreams(builder.build(), new StreamsConfig(settings)).start();
  }
}
