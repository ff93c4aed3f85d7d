package examples;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.junit.jupiter.api.Test;

/** The leader dies as the fifth record arrives. Every record that the producer reports as sent must be in the topic. */
class LeaderFailoverTest extends FaultTestBase {
  @Test
  void leaderFailover() throws Exception {
    var fired = cordwood.inject(Map.of("action", "kill-leader", "topic", name, "api", "Produce", "nth", 5));

    try (var producer = newProducer(Map.of("acks", WRONG ? "0" : "all"))) {
      produce(producer, DIGITS);
    }

    assertEquals(DIGITS, readAll("read_committed"), "records were lost");
    assertEquals(1, fired.getAsInt());
  }
}
